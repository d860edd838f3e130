//! Reads posted forms, with bounds on size and time.

use crate::params::Params;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::time::Duration;
use tonic::Status;

/// The maximum size of a login or an action, in bytes.
pub const SMALL: usize = 8 << 10;
/// The maximum size of a pasted stack, in bytes: two texts, which percent-encoding can triple.
pub const PASTE: usize = 8 * crate::compose::PASTE_BYTES_MAX;
const TIMEOUT: Duration = Duration::from_secs(30);

pub async fn read(body: &mut Incoming, bytes_max: usize) -> Result<Params, Status> {
    let invalid = |cause: String| Status::invalid_argument(format!("cannot read the form: {cause}"));
    let collect = async {
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            bytes.extend(frame.map_err(|error| invalid(error.to_string()))?.into_data().unwrap_or_default());
            if bytes.len() > bytes_max {
                return Err(invalid(format!("it is larger than {} KiB", bytes_max >> 10)));
            }
        }
        Ok(Params::parse(&bytes))
    };
    tokio::time::timeout(TIMEOUT, collect).await.map_err(|_| invalid("it timed out; try again".into()))?
}
