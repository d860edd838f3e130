//! `shoal build` and its cache.

use anyhow::{Context, Result, ensure};
use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, UNIX_EPOCH},
};
use tests::{
    cluster::{SOON, TestCluster},
    images,
    typed::with_input,
};

/// Every run of a step writes a new UUID, so equal IDs mean that the cache was used.
const DOCKERFILE: &str = "\
FROM test:1 AS unneeded
RUN false

FROM test:1
COPY large /app/
RUN cat /proc/sys/kernel/random/uuid > /app/first
COPY src /app/src
RUN --mount=type=cache,target=/cache echo run >> /cache/runs && cat /cache/runs > /app/runs
CMD cat /app/src/main /app/runs && ls /app/src
";

/// The image's ID and the plain progress of a build.
struct Build {
    id: String,
    progress: String,
}

impl Build {
    fn run(cluster: &TestCluster, context: &Path, options: &[&str]) -> Result<Self> {
        let id_file = cluster.dir().join("id").display().to_string();
        let context = context.display().to_string();
        let args =
            [&["build", "--progress=plain", "-t", "built:1", "--iidfile", &id_file, &context], options]
                .concat();
        let output = cluster.run("m1", &args)?;
        let progress = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{progress}");
        Ok(Self { id: fs::read_to_string(id_file)?, progress })
    }

    /// Returns whether each step of [`DOCKERFILE`] was cached.
    fn cached(&self) -> Result<Vec<bool>> {
        let is_cached = |title: &str| -> Result<bool> {
            let line = self.progress.lines().find(|line| line.contains(title));
            let number = line.and_then(|line| line.split(' ').next());
            let number = number.with_context(|| format!("no step {title}: {}", self.progress))?;
            Ok(self.progress.contains(&format!("\n{number} CACHED\n")))
        };
        ["COPY large", "RUN cat", "COPY src", "RUN --mount"].into_iter().map(is_cached).collect()
    }

    /// Returns the sizes of the uploads.
    fn uploads(&self) -> Vec<&str> {
        let sizes = self.progress.lines().filter_map(|line| line.split_once("transferring context: "));
        sizes.filter_map(|(_, rest)| rest.strip_suffix(" done")).filter(|size| *size != "0B").collect()
    }
}

fn write_context(cluster: &TestCluster, files: &[(&str, &str)]) -> Result<PathBuf> {
    let context = cluster.dir().join("context");
    fs::create_dir_all(context.join("src"))?;
    for (path, content) in files {
        fs::write(context.join(path), content)?;
    }
    Ok(context)
}

#[test]
fn the_cache_follows_the_content_of_the_context() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let (large, library) = ("x".repeat(1_000_000), "y".repeat(500_000));
    let context = write_context(
        &cluster,
        &[
            ("Dockerfile", DOCKERFILE),
            (".dockerignore", "**/*.log"),
            ("large", &large),
            ("src/library", &library),
            ("src/main", "one\n"),
            ("src/debug.log", "ignored"),
        ],
    )?;
    let build = |options: &[&str]| Build::run(&cluster, &context, options);
    let run = || cluster.shoal(&["run", "--rm", "built:1"]);

    let first = build(&[])?;
    assert_eq!(first.cached()?, [false; 4], "{}", first.progress);
    assert!(!first.progress.contains("RUN false"), "{}", first.progress);
    assert_eq!(run()?, "one\nrun\nlibrary\nmain\n");

    File::open(context.join("src/main"))?.set_modified(UNIX_EPOCH)?;
    fs::write(context.join("src/debug.log"), "changed")?;
    let touched = build(&[])?;
    assert_eq!((&touched.id, touched.cached()?), (&first.id, vec![true; 4]), "{}", touched.progress);
    assert!(touched.uploads().is_empty(), "{}", touched.progress);

    fs::write(context.join("src/main"), "second\n")?;
    let changed = build(&[])?;
    assert_eq!(changed.cached()?, [true, true, false, false], "{}", changed.progress);
    assert_eq!(changed.uploads(), ["7B"], "{}", changed.progress);
    assert_eq!(run()?, "second\nrun\nrun\nlibrary\nmain\n");

    // Pruning waits until the records are saved.
    cluster.shoal(&["builder", "prune", "-f", "--filter", "until=24h"])?;
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("the daemon is back", SOON, || Ok(cluster.shoal(&["node", "ls"]).is_ok()))?;
    let restarted = build(&[])?;
    assert_eq!((&restarted.id, restarted.cached()?), (&changed.id, vec![true; 4]), "{}", restarted.progress);

    let uncached = build(&["--no-cache"])?;
    assert_eq!(uncached.cached()?, [false; 4], "{}", uncached.progress);
    assert_ne!(uncached.id, changed.id);
    assert_eq!(run()?, "second\nrun\nlibrary\nmain\n", "the cache mount starts empty");

    let has_records = |kind: &str| -> Result<bool> {
        Ok(cluster.shoal(&["builder", "du", "--format", "{{.Type}}"])?.lines().any(|line| line == kind))
    };
    cluster.shoal(&["builder", "prune", "-f", "--filter", "until=24h"])?;
    assert!(has_records("exec.cachemount")?);
    cluster.shoal(&["builder", "prune", "-f", "--filter", "type=exec.cachemount"])?;
    assert!(!has_records("exec.cachemount")? && has_records("regular")?);
    cluster.shoal(&["builder", "prune", "-af"])?;
    assert_eq!(cluster.shoal(&["builder", "du", "-q"])?, "");
    assert!(run()?.starts_with("second\n"));
    assert_eq!(build(&[])?.cached()?, [false; 4]);
    assert_eq!(run()?, "second\nrun\nlibrary\nmain\n");
    cluster.finish()
}

/// Two stages start with the same steps, a linked layer comes twice, and a cache mount has initial content.
const SHARED: &str = "\
FROM test:1 AS seed
COPY seed /seed/
FROM test:1 AS one
RUN cat /proc/sys/kernel/random/uuid > /shared
COPY --link seed /linked/
RUN cat /proc/sys/kernel/random/uuid > /one
FROM test:1
RUN cat /proc/sys/kernel/random/uuid > /shared
COPY --link seed /linked/
COPY --from=one /one /
COPY --link seed /linked/
RUN cat /proc/sys/kernel/random/uuid > /two
FROM test:1 AS seeded
RUN --mount=type=cache,target=/c,from=seed,source=/seed cat /c/seed > /copy
";

const MOUNTED: &str = "\
FROM test:1 AS make
WORKDIR /out
WORKDIR /src
RUN --mount=type=bind,source=seed,target=/seed busybox stat -c %y /seed >/out/time
RUN --mount=type=bind cat seed /proc/sys/kernel/hostname >/out/code && busybox ln /out/code /out/link
FROM scratch
COPY --from=make /out /
";

#[test]
fn records_that_stages_share_stay_valid() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let (two_stages, _) = SHARED.split_once("FROM test:1 AS seeded").context("no last stage")?;
    let context = write_context(&cluster, &[("Dockerfile", two_stages), ("seed", "first\n")])?;
    let uncached = Build::run(&cluster, &context, &["--no-cache"])?;
    assert_eq!(Build::run(&cluster, &context, &[])?.id, uncached.id);

    for seed in ["first\n", "second\n"] {
        write_context(&cluster, &[("Dockerfile", SHARED), ("seed", seed)])?;
        Build::run(&cluster, &context, &[])?;
        assert_eq!(cluster.shoal(&["run", "--rm", "built:1", "cat", "/copy"])?, seed);
    }

    // A reverted file has its new time in a bind mount. Each output replaces the previous one.
    let output = cluster.dir().join("output");
    for (commit, code) in [(1, "good"), (2, "bad"), (3, "good")] {
        write_context(&cluster, &[("Dockerfile", MOUNTED), ("seed", code)])?;
        File::open(context.join("seed"))?.set_modified(UNIX_EPOCH + Duration::from_millis(commit))?;
        let hostname = format!("--build-arg=BUILDKIT_SANDBOX_HOSTNAME=host{commit}");
        Build::run(&cluster, &context, &[&hostname, "-o", &output.display().to_string()])?;
        assert_eq!(fs::read_to_string(output.join("link"))?, format!("{code}host{commit}\n"));
        let time = fs::read_to_string(output.join("time"))?;
        assert!(time.contains(&format!("00:00:00.00{commit}")), "{time}");
    }

    // Without a tag, an output creates no image.
    write_context(&cluster, &[("seed", "untagged")])?;
    let images = cluster.shoal(&["image", "ls", "-aq"])?;
    let (from, to) = (context.display().to_string(), output.display().to_string());
    assert_eq!(cluster.shoal(&["build", "-q", "-o", &to, &from])?, "");
    assert!(fs::read_to_string(output.join("link"))?.starts_with("untagged"));
    assert_eq!(cluster.shoal(&["image", "ls", "-aq"])?.lines().count(), images.lines().count());
    cluster.finish()
}

/// Each of the first stages waits for the other, so they finish only if they run in parallel.
const PARALLEL: &str = "\
FROM test:1 AS left
RUN --mount=type=cache,id=rendezvous,target=/c touch /c/left; busybox timeout 120 sh -c 'until [ -e /c/right ]; do sleep 0.1; done'
FROM test:1 AS right
COPY message /
RUN --mount=type=cache,id=rendezvous,target=/c touch /c/right; busybox timeout 120 sh -c 'until [ -e /c/left ]; do sleep 0.1; done'
FROM left
COPY --from=right /message /
";

#[test]
fn builds_from_stdin_run_in_parallel_fail_and_are_canceled() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    let build = |input: Vec<u8>| {
        with_input(cluster.spawn_with_input("m1", &["build", "-q", "-t", "piped:1", "-"])?, input)
    };

    let mut archive = tar::Builder::new(Vec::new());
    images::append(&mut archive, "Dockerfile", 0o644, PARALLEL.as_bytes())?;
    images::append(&mut archive, "message", 0o644, b"from stdin\n")?;
    let built = build(archive.into_inner()?)?;
    ensure!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let tagged = || cluster.shoal(&["image", "inspect", "--format", "{{.Id}}", "piped:1"]);
    assert_eq!(tagged()?.as_bytes(), built.stdout);
    assert_eq!(cluster.shoal(&["run", "--rm", "piped:1", "cat", "/message"])?, "from stdin\n");

    let failed = build(b"FROM test:1\nRUN echo $((6 * 7)) >&2; exit 3\n".to_vec())?;
    let report = String::from_utf8(failed.stderr)?;
    assert_eq!(failed.status.code(), Some(1));
    assert!(
        ["\n42\n------\n", "Dockerfile:2", "code 3"].iter().all(|part| report.contains(part)),
        "{report}"
    );

    let context = write_context(
        &cluster,
        &[("Dockerfile", "FROM piped:1\nRUN touch /a; echo $((6 * 7)) running; sleep 1000000\n")],
    )?;
    let mut child = cluster
        .spawn("m1", &["build", "--progress=plain", "-t", "piped:1", &context.display().to_string()])?;
    let mut progress = BufReader::new(child.stderr.take().context("no pipe")?).lines();
    ensure!(
        progress.by_ref().map_while(Result::ok).any(|line| line.ends_with("42 running")),
        "the step did not run"
    );
    ensure!(Command::new("sh").args(["-c", &format!("kill -INT {}", child.id())]).status()?.success());
    assert_eq!(child.wait()?.code(), Some(130));
    cluster.wait_until("the canceled build has released its cache", SOON, || {
        Ok(!cluster.shoal(&["builder", "du", "--format", "{{.Reclaimable}}"])?.contains("false"))
    })?;
    assert_eq!(tagged()?.as_bytes(), built.stdout);
    cluster.shoal(&["rmi", "piped:1"])?;
    cluster.finish()
}
