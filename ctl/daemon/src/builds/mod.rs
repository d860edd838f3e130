//! Image builds: the `Builds` service in front of the [`builder`] crate.
//!
//! | Module | Contents |
//! | --- | --- |
//! | `service` | the RPCs |
//! | `requester` | authentication, entitlements and the audit log |
//! | `names` | validation of tags and repositories |
//! | `base_images` | the images of `FROM` and `--from` |
//! | `publish` | tags and pushes after a build |
//! | `relay` | builds on another node |

mod base_images;
mod names;
mod publish;
pub(crate) mod relay;
mod requester;
pub(crate) mod service;

/// The maximum size of one message, in bytes. A file list with long paths and extended attributes exceeds gRPC's default.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// The number of messages that a stream buffers.
const MESSAGES_BUFFERED: usize = 16;

type Requests = futures::stream::BoxStream<'static, Result<proto::wire::BuildRequest, tonic::Status>>;
type Responses = tokio::sync::mpsc::Sender<Result<proto::wire::BuildResponse, tonic::Status>>;
