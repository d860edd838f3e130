//! Builds the Dockerfiles in `tests/dockerfiles` with Shoal and with buildah, and compares each image with `NAME.expected`.
//!
//! All cases share the context that `make-context` creates, and run in the order of their names. Each is tagged `case-NAME`.
//! Two comments in a Dockerfile have a meaning:
//!
//! - `# flags: ...` adds flags to the build command.
//! - `# not buildah: REASON` marks a case whose expected file is written from Docker's reference. `SHOAL_WRITE=1` writes the
//!   other files from buildah's images.

mod listing;

use anyhow::{Context, Result, ensure};
use listing::Image;
use serde_json::json;
use std::{
    fs,
    net::{IpAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tests::{
    cluster::{SOON, TestCluster, program},
    images,
};

const HTTP_PORT: u16 = 8000;
const GIT_PORT: u16 = 9418;
/// The mount points that buildah leaves in an image.
const BUILDAH_LEFTOVERS: [&str; 10] = [
    "/dev",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/resolv.conf",
    "/proc",
    "/run",
    "/run/.containerenv",
    "/run/buildkit",
    "/run/secrets",
    "/sys",
];

fn cases_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("dockerfiles")
}

/// A server that is killed when it is dropped.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The context, the base image and the servers of the cases. Builders and servers run in the network namespace of `m1`.
struct Fixture<'a> {
    cluster: &'a TestCluster,
    directory: PathBuf,
    address: IpAddr,
    servers: Vec<Server>,
}

impl<'a> Fixture<'a> {
    fn new(cluster: &'a TestCluster) -> Result<Self> {
        let (directory, address) = (cluster.dir().join("cases"), IpAddr::from(cluster.node("m1").addr()));
        fs::create_dir(&directory)?;
        let mut fixture = Fixture { cluster, directory, address, servers: Vec::new() };
        run(fixture.command(&cases_directory().join("make-context").to_string_lossy()))?;
        let mut layer = images::busybox_layer()?;
        for name in ["chmod", "chown", "find", "ln", "mkdir", "mkfifo", "mv", "rm", "sort", "stat"] {
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(tar::EntryType::Symlink);
            header.set_size(0);
            layer.append_link(&mut header, format!("bin/{name}"), "busybox")?;
        }
        let layer = layer.into_inner()?;
        let mut config = images::config(&layer, json!({ "Env": ["PATH=/bin"], "Cmd": ["sh"] }));
        // buildah needs an entry for each layer.
        config["history"] = json!([{ "created": "2020-01-01T00:00:00Z", "created_by": "busybox" }]);
        images::docker_archive(&fixture.directory.join("base.tar"), "base:1", &layer, &config)?;
        for (port, line) in [
            (HTTP_PORT, format!("busybox httpd -f -p {address}:{HTTP_PORT} -h served")),
            (
                GIT_PORT,
                format!("/usr/lib/git-core/git-daemon --export-all --base-path=served --listen={address}"),
            ),
        ] {
            let mut words = line.split(' ');
            let mut command = fixture.command(words.next().unwrap_or_default());
            fixture.servers.push(Server(command.args(words).stderr(Stdio::null()).spawn()?));
            cluster.wait_until(&line, SOON, || {
                cluster
                    .on(cluster.node("m1").exec_in_netns(move || TcpStream::connect((address, port)).is_ok()))
            })?;
        }
        Ok(fixture)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.cluster.node("m1").namespace().display())).arg(program);
        command
            .current_dir(&self.directory)
            .stdin(Stdio::null())
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/bin");
        command
    }

    /// Builds each case and fails with all differences. `build` gets the arguments of the build command, the tag and the path of the
    /// archive to write.
    fn compare(&self, is_buildah: bool, build: impl Fn(&[&str], &str, &str) -> Result<()>) -> Result<()> {
        let (base, archive) =
            (Image::read(&self.directory.join("base.tar"))?, self.directory.join("image.tar"));
        let mut paths: Vec<PathBuf> =
            fs::read_dir(cases_directory())?.flatten().map(|entry| entry.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "Dockerfile"));
        paths.sort();
        let (mut failures, mut count) = (Vec::new(), 0);
        let http = format!("HTTP=http://{}:{HTTP_PORT}", self.address);
        let git = format!("GIT=git://{}:{GIT_PORT}", self.address);
        for path in paths {
            let (text, name) =
                (fs::read_to_string(&path)?, path.file_stem().context("a name")?.to_string_lossy());
            if is_buildah && text.contains("# not buildah: ") {
                continue;
            }
            count += 1;
            let (tag, file) = (format!("case-{name}"), path.to_string_lossy());
            let mut args = vec!["-t", &tag, "-f", &file, "--build-arg", &http, "--build-arg", &git];
            args.extend(
                text.lines()
                    .filter_map(|line| line.strip_prefix("# flags: "))
                    .flat_map(str::split_whitespace),
            );
            args.push("context");
            let _ = fs::remove_file(&archive);
            let mut lines =
                match build(&args, &tag, &archive.to_string_lossy()).and_then(|()| Image::read(&archive)) {
                    Ok(image) => image.listing(&base),
                    Err(error) => {
                        failures.push(format!("{name}: {error:#}"));
                        continue;
                    }
                };
            let is_leftover =
                |line: &str| line.split(' ').next().is_some_and(|path| BUILDAH_LEFTOVERS.contains(&path));
            lines.retain(|line| !(is_buildah && is_leftover(line)));
            let (actual, expected_path) = (lines.join("\n") + "\n", path.with_extension("expected"));
            if is_buildah && std::env::var_os("SHOAL_WRITE").is_some() {
                fs::write(&expected_path, &actual)?;
            }
            let expected = fs::read_to_string(&expected_path).unwrap_or_default();
            if actual != expected {
                let only = |sign: &str, one: &str, other: &str| -> Vec<String> {
                    let lines = one.lines().filter(|line| !other.lines().any(|it| it == *line));
                    lines.map(|line| format!("{sign} {line}")).collect()
                };
                let difference = [only("-", &expected, &actual), only("+", &actual, &expected)].concat();
                failures.push(format!("{name}:\n{}", difference.join("\n")));
            }
        }
        ensure!(
            failures.is_empty(),
            "{} of {count} cases differ:\n{}",
            failures.len(),
            failures.join("\n\n")
        );
        ensure!(count >= 30, "only {count} cases were found");
        Ok(())
    }
}

fn run(mut command: Command) -> Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[test]
fn shoal_builds_the_expected_images() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let fixture = Fixture::new(&cluster)?;
    cluster.load(&fixture.directory.join("base.tar"))?;
    fixture.compare(false, |args, tag, archive| {
        let mut build = fixture.command(&program()?.to_string_lossy());
        build.env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()));
        build.args(["build", "-q"]).args(args);
        run(build)?;
        cluster.shoal(&["image", "save", "-o", archive, tag]).map(drop)
    })?;
    drop(fixture);
    cluster.finish()
}

#[test]
fn buildah_builds_the_expected_images() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let fixture = Fixture::new(&cluster)?;
    let buildah = |args: &[&str]| {
        let mut command = fixture.command("buildah");
        // Cache mounts are kept in TMPDIR.
        command.env("TMPDIR", &fixture.directory).args(["--storage-driver", "vfs"]);
        command
            .arg("--root")
            .arg(fixture.directory.join("root"))
            .arg("--runroot")
            .arg(fixture.directory.join("run"));
        command.args(args);
        run(command)
    };
    buildah(&["pull", "docker-archive:base.tar"])?;
    fixture.compare(true, |args, tag, archive| {
        let options =
            ["build", "--isolation=chroot", "--format=docker", "--pull-never", "--identity-label=false"];
        buildah(&[options.as_slice(), args].concat())?;
        buildah(&["push", tag, &format!("docker-archive:{archive}")])
    })?;
    drop(fixture);
    cluster.finish()
}
