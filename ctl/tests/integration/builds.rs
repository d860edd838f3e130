//! `build` and `builder` against the fake daemon.

use crate::{
    fake::{Fake, Ran, Script},
    fake_builds::BuildScript,
};
use proto::wire::{BuildCacheRecord, PruneBuildCacheRequest, named_build_context::Remote};
use std::{fs, process::Stdio};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
};

const DOCKERFILE: &str = "FROM base AS app\nRUN make\n";

/// A fake daemon, and a working directory with a context in `app`.
struct Project {
    fake: Fake,
    directory: TempDir,
}

impl Project {
    fn new(builds: BuildScript) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        fs::create_dir(directory.path().join("app")).expect("a context");
        let project = Self { fake: Fake::start(Script { builds, ..Default::default() }), directory };
        for (path, content) in [("app/Dockerfile", DOCKERFILE), ("app/.dockerignore", ".*"), ("app/.env", "")]
        {
            project.write(path, content);
        }
        project
    }

    fn write(&self, path: &str, content: &str) {
        fs::write(self.directory.path().join(path), content).expect("a file");
    }

    fn spawn(&self, line: &str) -> Child {
        let mut command = self.fake.command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(self.directory.path()).env("XDG_CACHE_HOME", self.directory.path());
        command.env("FROM_ENV", "value").env_remove("SSH_AUTH_SOCK");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("shoal")
    }

    async fn run_with(&self, line: &str, input: &[u8]) -> Ran {
        let mut child = self.spawn(line);
        // The command may exit without reading.
        let _ = child.stdin.take().expect("a pipe").write_all(input).await;
        child.wait_with_output().await.expect("its output").into()
    }

    async fn run(&self, line: &str) -> Ran {
        self.run_with(line, b"").await
    }
}

#[tokio::test]
async fn options_files_and_secrets_reach_the_builder() {
    let project = Project::new(BuildScript::default());
    let ran = project
        .run(
            "build -t app:1 --target app --build-arg A=1=2 --build-arg FROM_ENV --build-arg NOT_SET_ANYWHERE \
             --secret id=token,env=FROM_ENV --build-context base=docker-image://other:1 --label l=v --no-cache --pull \
             --no-cache-filter app --network host --add-host h=10.0.0.1 --shm-size 1m -m 1g --ulimit nofile=9 --iidfile id app",
        )
        .await;
    assert_eq!((ran.status, ran.stdout.as_str()), (0, ""), "{}", ran.stderr);
    assert!(ran.stderr.starts_with("[1/1] RUN make  DONE "), "{}", ran.stderr);
    assert!(ran.stderr.ends_with("s\nBuilt sha256:1d\nTagged app:1\n"), "{}", ran.stderr);
    assert_eq!(fs::read_to_string(project.directory.path().join("id")).unwrap(), "sha256:1d");
    let script = project.fake.script();
    let BuildScript { options, paths, secret, .. } = &script.builds;
    assert_eq!((paths.join(" ").as_str(), secret.as_slice()), ("Dockerfile", &b"value"[..]));
    assert_eq!(
        (options.dockerfile(), options.dockerfile_name.as_str()),
        (DOCKERFILE.as_bytes(), "app/Dockerfile")
    );
    let mut arguments: Vec<_> =
        options.build_args.iter().map(|(name, value)| format!("{name}:{value}")).collect();
    arguments.sort();
    assert_eq!(arguments, ["A:1=2", "FROM_ENV:value"]);
    assert_eq!(options.contexts[0].remote, Some(Remote::Image("other:1".into())));
    assert_eq!((options.no_cache, options.pull, options.on_cluster), (true, true, false));
    assert_eq!((options.shm_size_bytes, options.memory_bytes), (1 << 20, 1 << 30));
    let lists = [&options.extra_hosts, &options.ulimits, &options.entitlements, &options.no_cache_stages];
    assert_eq!(lists.map(|list| list.join(" ")), ["h:10.0.0.1", "nofile=9", "network.host", "app"]);
}

#[tokio::test]
async fn standard_input_and_urls_can_replace_local_files() {
    let project = Project::new(BuildScript::default());
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_dir_all(".", project.directory.path().join("app")).unwrap();
    let archive = archive.into_inner().unwrap();
    let other = &b"FROM other\n"[..];
    for (line, input, dockerfile, paths) in [
        ("build -q -", &archive[..], DOCKERFILE.as_bytes(), "Dockerfile"),
        ("image build --progress quiet -", other, other, ""),
        ("builder build -q -f - app", other, other, "Dockerfile"),
    ] {
        let ran = project.run_with(line, input).await;
        assert_eq!(ran, Ran { stdout: "sha256:1d\n".into(), stderr: String::new(), status: 0 }, "{line}");
        let script = project.fake.script();
        assert_eq!(
            (script.builds.options.dockerfile(), script.builds.paths.join(" ").as_str()),
            (dockerfile, paths)
        );
    }
    assert_eq!(project.run("build --stack shop -f ci/app https://git.invalid/app.git#main").await.status, 0);
    let options = project.fake.script().builds.options.clone();
    assert_eq!((options.dockerfile, options.on_cluster), (None, true));
    assert_eq!(
        [options.dockerfile_name, options.context_url, options.stack],
        ["ci/app", "https://git.invalid/app.git#main", "shop"]
    );
}

#[tokio::test]
async fn invalid_input_is_reported_without_a_daemon() {
    let project = Project::new(BuildScript::default());
    project.write("bad", "FROM base\nCOPPY a b\nRUN --bad true\n");
    project.write("large", &"x".repeat((500 << 10) + 1));
    for (line, status, expected) in [
        ("-f bad app", 1, "bad has 2 errors:\nbad:2:1: "),
        ("-f bad app", 1, "\n    3 | RUN --bad true\n      |     ^"),
        ("--check -f bad app", 1, "\n    2 | COPPY a b\n      | ^\nbad:3:5: "),
        ("--check app", 0, "Check complete, no warnings found.\n"),
        ("--target other app", 1, "other"),
        ("missing", 1, "cannot open the build context missing"),
        (".", 1, "cannot read the Dockerfile ./Dockerfile"),
        ("-f - -", 1, "cannot both come from standard input"),
        ("--secret id=token,src=missing app", 1, "cannot read the secret in missing"),
        ("--secret id=token,src=large app", 1, "secret `token` exceeds the limit of 500 KiB"),
        ("--ssh default app", 1, "SSH agent `default`: SSH_AUTH_SOCK is not set"),
        ("--build-context a=oci-layout://b app", 1, "`oci-layout://b` is not supported"),
        ("-t Bad --shm-size x --platform a,b -q --progress plain app", 2, "4 options are invalid"),
    ] {
        let ran = project.run(&format!("-H unix:///nonexistent build {line}")).await;
        assert!(
            ran.status == status && format!("{}{}", ran.stdout, ran.stderr).contains(expected),
            "{line}: {ran:?}"
        );
    }
}

#[tokio::test]
async fn a_failed_step_repeats_its_output_in_every_style() {
    let project =
        Project::new(BuildScript { failure: Some("Dockerfile:2: exit code 2"), ..Default::default() });
    let ending =
        "------\n > [1/1] RUN make:\nmake: \\x07output\n------\nshoal: error: Dockerfile:2: exit code 2\n";
    for (style, expected) in [
        ("auto", "RUN make  ERROR: "),
        ("plain", "#1 ERROR: "),
        ("tty", " => ERROR [1/1] RUN make "),
        ("quiet", ""),
    ] {
        project.write("id", "stale");
        let ran = project.run(&format!("build --progress {style} --iidfile id app")).await;
        assert!(ran.status == 1 && ran.stderr.contains(expected) && ran.stderr.ends_with(ending), "{ran:?}");
        assert!(!project.directory.path().join("id").exists());
    }
}

#[tokio::test]
async fn a_builder_that_ignores_the_output_fails_the_command() {
    let project = Project::new(BuildScript::default());
    let ran = project.run("build -o dist app").await;
    assert!(ran.status == 1 && ran.stderr.contains("does not support --output"), "{ran:?}");
    assert!(!project.directory.path().join("dist").exists());
}

#[tokio::test]
async fn ctrl_c_cancels_the_build() {
    let project = Project::new(BuildScript { hangs: true, ..Default::default() });
    let mut child = project.spawn("build --progress plain app");
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    while !lines.next_line().await.unwrap().unwrap().ends_with("output") {}
    let kill = format!("kill -INT {}", child.id().unwrap());
    assert!(Command::new("sh").args(["-c", &kill]).status().await.unwrap().success());
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "#1 CANCELED");
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "shoal: error: the build was canceled");
    assert_eq!(child.wait().await.unwrap().code(), Some(130));
}

#[tokio::test]
async fn the_cache_is_listed_and_pruned() {
    let record = |id: &str, kind: &str, size_bytes, in_use| BuildCacheRecord {
        id: id.into(),
        r#type: kind.into(),
        size_bytes,
        in_use,
        ..Default::default()
    };
    let cache = vec![record("a", "regular", 1000, false), record("b", "exec.cachemount", 2000, true)];
    let project = Project::new(BuildScript { cache, ..Default::default() });
    let table = project.run("builder du").await.stdout;
    assert!(
        table.starts_with("ID ")
            && table.ends_with("Reclaimable: 1kB\nTotal:       3kB\nLimit:       10GB\n"),
        "{table}"
    );
    let filtered =
        project.run("builder du --filter type=regular --format {{.ID}},{{.Size}},{{.Reclaimable}}").await;
    assert_eq!(filtered.stdout, "a,1kB,true\n");

    assert_eq!(project.run("builder prune").await.status, 1);
    let invalid = project.run("builder prune -f --filter until=x --filter type=x --filter label=x").await;
    assert!(invalid.status == 2 && invalid.stderr.contains("3 options are invalid"), "{invalid:?}");
    assert_eq!(project.fake.script().builds.pruned, None);
    let line = "builder prune -a --filter until=2h --filter type=regular --keep-storage 1k --stack shop";
    assert!(project.run_with(line, b"y\n").await.stdout.ends_with("Total reclaimed space: 3kB\n"));
    let request = PruneBuildCacheRequest {
        stack: "shop".into(),
        unused_for_ms: 7_200_000,
        keep_bytes: 1024,
        r#type: "regular".into(),
    };
    assert_eq!(project.fake.script().builds.pruned, Some(request));
}
