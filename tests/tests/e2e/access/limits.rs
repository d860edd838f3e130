//! What a stranger can make a manager do is bounded: in size, in time and in number.

use super::{
    callers::{self, Caller},
    from_node,
};
use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use futures::{future::try_join_all, stream};
use http_body_util::{Full, StreamBody};
use std::convert::Infallible;
use tests::cluster::TestCluster;
use tonic::{Code, body::Body};

const GET_ROOT: &str = "/shoal.v1.Ca/GetRoot";
const JOIN: &str = "/shoal.v1.Ca/Join";

#[test]
fn a_request_that_is_too_large_or_never_ends_and_a_flood_of_them_are_refused() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let addr = format!("{}:2377", cluster.node("m1").addr());
    from_node(&cluster, "m1", async move || {
        let stranger = callers::stranger(&addr).await?;
        let large = Body::new(Full::new(Bytes::from(vec![0; 65 << 10])));
        let code = stranger.send(JOIN, large).await?;
        ensure!(code == Code::OutOfRange, "{code:?} for a request of 65 KiB");

        let endless = Body::new(StreamBody::new(stream::pending::<Result<_, Infallible>>()));
        let code = stranger.send(JOIN, endless).await?;
        ensure!(code == Code::DeadlineExceeded, "{code:?} for a request that never ends");

        flood(&stranger).await
    })?;
    // Others are served all the same.
    cluster.shoal(&["node", "ls"])?;
    cluster.finish()
}

/// Calls until it is told to stop, which a hundred machines that join at once must not be.
async fn flood(stranger: &Caller) -> Result<()> {
    for round in 0..40 {
        let codes = try_join_all((0..50).map(|_| stranger.call(GET_ROOT))).await?;
        if codes.contains(&Code::ResourceExhausted) {
            ensure!(round > 2, "it is refused in round {round} already");
            return Ok(());
        }
    }
    bail!("2,000 calls in a row are all answered")
}
