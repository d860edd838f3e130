//! Logging in at registries: the client keeps the login, so all that is to be done here is to try it.

use crate::{ApiError, ApiResponse, Backend, Call};
use docker_core::registry_auth::LoginBody;
use http::StatusCode;
use proto::wire::CheckLoginRequest;
use serde::Serialize;
use tonic::Code;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct LoggedIn {
    status: &'static str,
    identity_token: &'static str,
}

/// Asks a registry whether it takes a login.
pub async fn log_in(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let registry_login = Some(call.json::<LoginBody>().await?.read());
    let checked = backend.node().check_login(CheckLoginRequest { registry_login }).await;
    checked.map_err(|status| match status.code() {
        Code::Unauthenticated => ApiError::new(StatusCode::UNAUTHORIZED, status.message()),
        _ => status.into(),
    })?;
    Ok(ApiResponse::ok(&LoggedIn { status: "Login Succeeded", identity_token: "" }))
}
