//! Every way to deploy a Compose file stores the same specs.

use super::{Server, await_run, follow_with_key, start_cluster};
use crate::{
    access::{callers, from_node, user_token},
    routes::shoal,
};
use anyhow::{Result, ensure};
use proto::wire::{EditStackRequest, EditStackResponse, stack_sources_client::StackSourcesClient};
use std::collections::BTreeSet;
use tests::cluster::TestCluster;

const PROJECT: &str = r#"
name: app
services:
  web:
    image: test:1
    environment: {COLOR: "${COLOR:-teal}"}
    depends_on: [db]
    networks: [default, back]
    ports: ["8080:80"]
    configs: [page]
    labels: {tier: front}
    deploy: {replicas: 2, resources: {limits: {memory: 64M}}, update_config: {monitor: 1ms}}
    stop_signal: SIGKILL
  db:
    image: test:1
    networks: {back: {aliases: [store]}}
    volumes: ["data:/data"]
    restart: unless-stopped
    deploy: {update_config: {monitor: 1ms}}
    stop_signal: SIGKILL
networks: {back: {internal: true}}
volumes: {data: {}}
configs: {page: {content: hello}}
"#;

fn specs(cluster: &TestCluster) -> Result<BTreeSet<String>> {
    let state = cluster.state("m1")?;
    let services = state.services().map(|service| format!("{:#?}", service.spec));
    let networks = state.networks().map(|network| format!("{:#?}", network.spec));
    Ok(services.chain(networks).collect())
}

fn paste(cluster: &TestCluster, token: &str, dry_run: bool) -> Result<EditStackResponse> {
    let (address, token) = (format!("{}:2377", cluster.node("m1").addr()), token.to_owned());
    from_node(cluster, "m1", async move || {
        let user = callers::certified(&address, &callers::certificate(&address, &token).await?).await?;
        let request = EditStackRequest {
            stack: "app".into(),
            text: Some(PROJECT.into()),
            dry_run,
            ..Default::default()
        };
        Ok(StackSourcesClient::new(user.channel).edit_stack(request).await?.into_inner())
    })
}

#[test]
fn the_cli_a_pasted_file_and_a_repository_give_the_same_specs() -> Result<()> {
    let cluster = start_cluster()?;
    let (server, token) = (Server::start(&cluster)?, user_token(&cluster, "ada", "admin", &[])?);
    server.copy.write("compose.yaml", PROJECT)?;
    server.copy.write("other.yaml", &PROJECT.replace("test:1\n", "test:1\n    hostname: other\n"))?;
    let commit = server.copy.push("Add the app")?;
    let run = |command: &str, file: &str| {
        shoal(&cluster, &format!("stack {command} -c {}", cluster.dir().join("apps").join(file).display()))
    };
    run("deploy", "compose.yaml")?;
    let expected = specs(&cluster)?;
    let compare = |path: &str| -> Result<()> {
        let differing = Vec::from_iter(specs(&cluster)?.symmetric_difference(&expected).cloned());
        ensure!(differing.is_empty(), "{path}: {}", differing.join("\n"));
        Ok(())
    };
    let check = |path: &str| -> Result<()> {
        compare(path)?;
        run("diff --exit-code", "compose.yaml")?;
        // The next path has to write every service again.
        run("deploy", "other.yaml")?;
        ensure!(specs(&cluster)? != expected);
        Ok(())
    };
    check("stack deploy")?;

    let (diff, preview) = (run("diff", "compose.yaml")?, paste(&cluster, &token, true)?.changes);
    ensure!(diff.contains("other") && preview.ends_with(diff.trim_end()), "{diff}\n{preview}");
    paste(&cluster, &token, false)?;
    check("a pasted file")?;

    // Without a user, a run is limited to its stack, and its specs record that.
    let output =
        follow_with_key(&cluster, &["--user", "ada", "app", &server.url], |key, _| server.authorize(key))?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    await_run(&cluster, "app", &commit, "succeeded")?;
    compare("a Git run")?;
    shoal(&cluster, "stack rm app")?;
    shoal(&cluster, "swarm update --dashboard none")?;
    drop(server);
    cluster.finish()
}
