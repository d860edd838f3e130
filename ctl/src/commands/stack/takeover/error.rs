//! Errors of `stack deploy --replace-containers`.

use deployment::convert::takeover::Obstacle;

/// Why a stack did not replace its Compose project. An unnamed string is the name of both.
#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    /// The managers' API cannot stop standalone containers.
    #[error(
        "--replace-containers does not work through a context: run it on the manager that has the containers"
    )]
    Context,
    /// There is nothing to replace.
    #[error(
        "Shoal has no containers of Compose project {0} on this node: give the stack the project's name; if the project \
         runs in dockerd, stop it, copy its volumes with `shoal volume import`, and omit --replace-containers"
    )]
    NoProject(String),
    /// A failed takeover removes the stack, so it must be new.
    #[error(
        "--replace-containers needs a new stack, but {0} exists: run `shoal stack rm {0}` first, or keep the stack and \
         run `docker compose -p {0} down`"
    )]
    Deployed(String),
    /// A container cannot be replaced.
    #[error("cannot replace the Compose project")]
    Obstacle(#[source] Obstacle),
    /// A service would start without its data.
    #[error(
        "service {service} would not run on node {node}, which has its data: constrain it to node.hostname=={node}"
    )]
    Elsewhere {
        /// The service's name.
        service: String,
        /// The hostname of the project's node.
        node: String,
    },
    /// The destination of an anonymous volume's copy exists.
    #[error(
        "cannot copy an anonymous volume to {volume}, which exists on node {node}, perhaps from a failed takeover: export \
         what you need of it, and run `shoal volume rm --node {node} {volume}`"
    )]
    VolumeExists {
        /// The destination's name.
        volume: String,
        /// The hostname of its node.
        node: String,
    },
    /// The release neither succeeded nor failed.
    #[error("the command stopped following the first release of stack {0}: deploy again")]
    Unfinished(String),
    /// The containers could not be started again.
    #[error(
        "Compose project {stack} is not running again: {cause}; run `shoal stack rm {stack}`, and then `docker compose \
         -p {stack} start`"
    )]
    NotRestored {
        /// The name of the stack and the project.
        stack: String,
        /// The failure of the restoration.
        cause: String,
    },
}
