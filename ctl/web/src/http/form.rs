//! Reads posted forms, with bounds on size and time.

use crate::params::Params;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use proto::model::variables::STORED_BYTES_MAX;
use std::time::Duration;
use tonic::Status;

pub struct Limits {
    bytes_max: usize,
    timeout: Duration,
}

/// Anyone can post a login, so it must not hold a connection for long.
pub const LOGIN: Limits = Limits { bytes_max: 8 << 10, timeout: Duration::from_secs(5) };
pub const ACTION: Limits = Limits { bytes_max: 8 << 10, timeout: Duration::from_secs(30) };
/// A pasted stack has two texts, which percent-encoding can triple.
pub const PASTE: Limits = Limits { bytes_max: 8 * STORED_BYTES_MAX, ..ACTION };

pub async fn read(body: &mut Incoming, limits: Limits) -> Result<Params, Status> {
    let Limits { bytes_max, timeout } = limits;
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
    tokio::time::timeout(timeout, collect).await.map_err(|_| invalid("it timed out; try again".into()))?
}

/// Reads and discards a body that anyone can post. Closing a connection with unread data resets it, which can lose the response.
pub async fn discard(body: &mut Incoming) {
    let read = async { while let Some(Ok(_)) = body.frame().await {} };
    // A slow sender gets its response anyway.
    let _ = tokio::time::timeout(LOGIN.timeout, read).await;
}
