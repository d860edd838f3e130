//! Who gets in, and what they may do: over the network, at real managers.

pub(crate) mod callers;
mod hostile_worker;
mod limits;
pub mod people;
mod project_files;
mod root_rotation;
mod table;

use anyhow::Result;
use tests::cluster::TestCluster;

/// What lets someone in as this.
pub(crate) fn join_token(cluster: &TestCluster, role: &str) -> Result<String> {
    Ok(cluster.shoal(&["swarm", "join-token", "-q", role])?.trim().to_owned())
}

/// A new user's token.
pub(crate) fn user_token(cluster: &TestCluster, name: &str, role: &str, stacks: &[&str]) -> Result<String> {
    let mut args = vec!["user", "create", "-q", "--role", role];
    stacks.iter().for_each(|stack| args.extend(["--stack", stack]));
    args.push(name);
    Ok(cluster.shoal(&args)?.trim().to_owned())
}

/// Does what takes calls on the network, from the place of a node there.
pub(crate) fn from_node<T: Send + 'static>(
    cluster: &TestCluster,
    node: &str,
    work: impl AsyncFnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    cluster.on(cluster.node(node).exec_in_netns(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(work())
    }))?
}
