//! BuildKit's `LLBBridge` service, through which buildx runs the Dockerfile frontend in an open `Control.Solve`.

use super::control::Solve;
use crate::Backend;
use docker_core::build::{
    buildkit::{Capability, GatewaySolveRequest, GatewaySolveResponse, Pong, ReturnRequest},
    solve::worker,
};
use std::sync::Arc;
use tonic::{Code, Request, Status, metadata::MetadataMap};

/// The features of the gateway. Clients do not call the RPCs of features that are missing here.
const CAPABILITIES: [&str; 7] = [
    "solve.base",
    "return",
    "returnmap",
    "proto.refarray",
    "reference.output",
    "gateway.evaluate",
    "gateway.solve.evaluate",
];

async fn find_solve(backend: &Backend, metadata: &MetadataMap) -> Result<Arc<Solve>, Status> {
    let id = metadata.get("buildkit-controlapi-buildid").and_then(|id| id.to_str().ok());
    let id =
        id.ok_or_else(|| Status::invalid_argument("the header buildkit-controlapi-buildid is missing"))?;
    backend.builds.shared.solves.wait_for(&backend.builds.owner, id).await
}

/// `LLBBridge.Ping`.
pub async fn ping(_: Backend, _: Request<()>) -> Result<Pong, Status> {
    let enabled = |id: &str| Capability { id: id.to_owned(), enabled: true };
    Ok(Pong {
        gateway_capabilities: CAPABILITIES.into_iter().map(enabled).collect(),
        // For an empty list, clients assume the features of an early BuildKit.
        llb_capabilities: vec![enabled("source.local")],
        workers: vec![worker()],
    })
}

/// `LLBBridge.Solve`: builds the image.
pub async fn solve(
    backend: Backend,
    request: Request<GatewaySolveRequest>,
) -> Result<GatewaySolveResponse, Status> {
    let solve = find_solve(&backend, request.metadata()).await?;
    Ok(GatewaySolveResponse { result: Some(solve.run(&backend, request.get_ref()).await?) })
}

/// `LLBBridge.Evaluate`: forces a lazy result. Shoal's results are already built.
pub async fn evaluate(backend: Backend, request: Request<()>) -> Result<(), Status> {
    find_solve(&backend, request.metadata()).await?;
    Ok(())
}

/// `LLBBridge.Return`: ends the solve.
pub async fn finish(backend: Backend, request: Request<ReturnRequest>) -> Result<(), Status> {
    let solve = find_solve(&backend, request.metadata()).await?;
    solve.finish(request.into_inner().error.map(|error| match Code::from_i32(error.code) {
        Code::Ok => Status::unknown(error.message),
        code => Status::new(code, error.message),
    }));
    Ok(())
}
