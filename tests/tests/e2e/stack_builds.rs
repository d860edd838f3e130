//! Stacks that are built from source.

use crate::routes::client::Client;
use anyhow::{Context, Result, ensure};
use std::{collections::BTreeSet, fs, path::Path, process::Output};
use tests::cluster::{Load, SOON, TestCluster, program};

/// Runs `shoal stack ARGS shop` in a project's directory, and returns its standard error too.
fn run(cluster: &TestCluster, project: &Path, args: &[&str]) -> Result<(Output, String)> {
    let output = cluster
        .client(program()?, project)
        .arg("stack")
        .args(args)
        .arg("shop")
        .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Ok((output, stderr))
}

/// Runs a command that must succeed, and returns its standard error.
fn stack(cluster: &TestCluster, project: &Path, args: &[&str]) -> Result<String> {
    let (output, stderr) = run(cluster, project, args)?;
    ensure!(output.status.success(), "stack {args:?}: {stderr}{}", cluster.logs());
    Ok(stderr)
}

pub(crate) fn image(cluster: &TestCluster, service: &str) -> Result<String> {
    let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
    Ok(cluster.shoal(&["service", "inspect", "--format", format, service])?.trim().to_owned())
}

#[test]
fn the_example_is_built_rolled_out_under_load_and_rolled_back() -> Result<()> {
    let cluster = TestCluster::start(2, 1)?;
    cluster.load_on(&["m1"], &tests::images::example("base")?)?;
    let project = cluster.dir().join("project");
    fs::create_dir(&project)?;
    for name in ["compose.yaml", "Dockerfile", "nginx.conf", "index.txt"] {
        fs::copy(
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/example").join(name),
            project.join(name),
        )?;
    }
    let tasks = || cluster.running("shop_web").map(BTreeSet::from_iter);

    ensure!(stack(&cluster, &project, &["diff"])?.contains("a dry run builds nothing"));
    ensure!(cluster.shoal(&["image", "ls", "--cluster", "-q"])?.is_empty());
    let stderr = stack(&cluster, &project, &["deploy"])?;
    ensure!(stderr.contains("shop_web is available at https://example.test"), "{stderr}");
    let (first_image, first_tasks) = (image(&cluster, "shop_web")?, tasks()?);
    ensure!(first_image.starts_with("shoal.internal/shop/web@sha256:"), "{first_image}");
    ensure!(
        first_tasks.iter().map(|(_, node, _)| node).collect::<BTreeSet<_>>().len() == 3,
        "{first_tasks:?}"
    );
    let serves =
        |text: &str| cluster.wait_until(text, SOON, || Ok(cluster.http("m1", "w1", 8080)?.contains(text)));
    serves("built from source")?;
    // The request that `deploy/quickstart` ends with.
    let response = Client::internal(&cluster)?.curl("m1", "https://example.test/")?;
    ensure!(response.status == 200 && response.body.contains("built from source"), "{response:?}");

    stack(&cluster, &project, &["deploy"])?;
    stack(&cluster, &project, &["diff", "--exit-code"])?;
    ensure!(tasks()? == first_tasks, "an unchanged deployment replaced tasks");

    let load = Load::start(cluster.node("m1").namespace(), &[(cluster.node("w1").addr(), 8080).into()]);
    cluster.wait_until("the load has started", SOON, || Ok(load.answered() > 0))?;
    fs::write(project.join("index.txt"), "second version\n")?;
    stack(&cluster, &project, &["deploy"])?;
    let tally = load.end()?;
    ensure!(tally.failed.is_empty(), "{tally:?}");
    serves("second version")?;
    let (second_image, second_tasks) = (image(&cluster, "shop_web")?, tasks()?);
    ensure!(second_image != first_image && second_tasks.is_disjoint(&first_tasks));

    // One build succeeds and one fails.
    fs::write(project.join("index.txt"), "third version\n")?;
    let failing = r#"services: {broken: {build: {dockerfile_inline: "FROM example:base\nRUN exit 7"}}}"#;
    fs::write(project.join("compose.override.yaml"), failing)?;
    let (output, stderr) = run(&cluster, &project, &["deploy"])?;
    ensure!(!output.status.success() && stderr.contains("exit 7"), "{stderr}");
    ensure!(image(&cluster, "shop_web")? == second_image && tasks()? == second_tasks);
    cluster.refused(&["service", "inspect", "shop_broken"])?;

    cluster.shoal(&["service", "rollback", "shop_web"])?;
    ensure!(image(&cluster, "shop_web")? == first_image);
    serves("built from source")?;
    cluster.shoal(&["stack", "rm", "shop"])?;
    cluster.finish()
}

const SERVICES: &str = r#"
services:
  base:
    profiles: [never]
    build:
      dockerfile_inline: |
        FROM test:1
        ARG WORD
        RUN --mount=type=secret,id=token echo $$WORD $$(cat /run/secrets/token) >/word
      secrets: [token]
  app: &app
    build:
      dockerfile_inline: FROM parent
      additional_contexts: {parent: "service:base"}
      tags: [shoal.internal/shop/app:1]
  twin: *app
  user: {image: "shoal.internal/shop/app:1"}
  named: {image: "shoal.internal/shop/named:1", build: {dockerfile_inline: "FROM test:1\nLABEL a=b"}}
  existing: {image: "test:1", build: {dockerfile_inline: "FROM test:1\nRUN false"}}
  elsewhere: {image: "test:1", build: missing}
secrets:
  token: {file: token.txt}
"#;

#[test]
fn services_share_builds_and_existing_images_are_not_built() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let project = cluster.dir().join("project");
    fs::create_dir(&project)?;
    fs::write(project.join("token.txt"), "two")?;
    let invalid = "services: {app: {build: {dockerfile_inline: FROM test:1}, networks: [a]}}\nnetworks: {a: {external: true}}";
    fs::write(project.join("compose.yaml"), invalid)?;
    let (output, stderr) = run(&cluster, &project, &["deploy"])?;
    ensure!(!output.status.success() && !stderr.contains("test:1"), "it was built first: {stderr}");

    fs::write(project.join("compose.yaml"), SERVICES)?;
    let (output, stderr) = run(&cluster, &project, &["deploy", "--no-build"])?;
    ensure!(!output.status.success() && stderr.contains("omit --no-build"), "{stderr}");
    let stderr = stack(&cluster, &project, &["deploy", "--build-arg", "WORD=one"])?;
    for expected in
        ["shop_named is built from source", "shop_existing is not built", "missing does not exist"]
    {
        ensure!(stderr.contains(expected), "{expected}: {stderr}");
    }
    let images = || {
        let services = ["app", "twin", "user", "named", "existing", "elsewhere"];
        services.iter().map(|key| image(&cluster, &format!("shop_{key}"))).collect::<Result<Vec<_>>>()
    };
    let deployed = images()?;
    let [app, twin, user, named, existing, elsewhere] =
        deployed.first_chunk::<6>().context("six services")?;
    ensure!(app.starts_with("shoal.internal/shop/app-twin@") && twin == app && user == app, "{deployed:?}");
    ensure!(
        named.starts_with("shoal.internal/shop/named@")
            && existing.starts_with("test:1@")
            && elsewhere == existing
    );
    ensure!(cluster.shoal(&["exec", "shop_user.1", "cat", "/word"])? == "one two\n");
    ensure!(cluster.shoal(&["secret", "ls", "-q"])?.is_empty());

    ensure!(cluster.shoal(&["image", "inspect", "shoal.internal/shop/app:1"]).is_err(), "a tag was created");

    stack(&cluster, &project, &["deploy", "--no-build"])?;
    ensure!(images()? == deployed);

    cluster.shoal(&["builder", "prune", "-f"])?;
    // Secrets are not part of the source, so this only makes the result of the build differ.
    fs::write(project.join("token.txt"), "three")?;
    stack(&cluster, &project, &["deploy", "--build-arg", "WORD=one"])?;
    ensure!(images()? == deployed, "a rebuild of the same source changed a service");
    stack(&cluster, &project, &["deploy", "--no-cache", "--build-arg", "WORD=one"])?;
    ensure!(cluster.shoal(&["exec", "shop_user.1", "cat", "/word"])? == "one three\n");

    let renamed = SERVICES.replace("named:1", "named:2").replace("a=b", "a=c");
    fs::write(project.join("compose.yaml"), renamed)?;
    stack(&cluster, &project, &["deploy", "--build-arg", "WORD=one"])?;
    let rebuilt = image(&cluster, "shop_named")?;
    ensure!(rebuilt.starts_with("shoal.internal/shop/named@") && rebuilt != *named, "{rebuilt}");
    cluster.shoal(&["stack", "rm", "shop"])?;
    cluster.finish()
}

#[test]
fn production_gets_the_images_of_staging_and_builds_nothing() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_on(&["m1"], &tests::images::example("base")?)?;
    let project = cluster.dir().join("project");
    fs::create_dir(&project)?;
    let dockerfile =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/example/Dockerfile"))?;
    let base = dockerfile.lines().find(|line| line.starts_with("FROM ")).context("no base image")?;
    fs::write(project.join("Dockerfile"), format!("{base}\nENV TESTED=yes\n"))?;
    let web = "services:\n  web: {build: ., command: [sleep, '600'], stop_signal: SIGKILL}\n";
    fs::write(project.join("compose.yaml"), web)?;
    cluster.shoal(&[
        "stack",
        "deploy",
        "-c",
        &project.join("compose.yaml").display().to_string(),
        "staging",
    ])?;

    fs::write(project.join("Dockerfile"), "this cannot be built\n")?;
    let stderr = stack(&cluster, &project, &["deploy", "--images-from", "staging"])?;
    ensure!(stderr.contains("the images are those of release 1 of stack staging"), "{stderr}");
    ensure!(image(&cluster, "shop_web")? == image(&cluster, "staging_web")?);
    stack(&cluster, &project, &["diff", "--exit-code", "--images-from", "staging"])?;

    fs::write(project.join("compose.yaml"), format!("{web}  untested: {{build: .}}\n"))?;
    let (output, stderr) = run(&cluster, &project, &["deploy", "--images-from", "staging"])?;
    ensure!(
        !output.status.success() && stderr.contains("service untested is built from source, but is missing"),
        "{stderr}"
    );
    cluster.finish()
}
