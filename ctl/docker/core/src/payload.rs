//! A secret or config as docker's API describes it; of a secret not what is in it.

use crate::fields::{Head, sorted};
use base64::{Engine, prelude::BASE64_STANDARD};
use proto::wire::Payload;
use serde::Serialize;
use std::collections::BTreeMap;

/// A secret or config.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedPayload {
    #[serde(flatten)]
    head: Head,
    spec: Spec,
    /// Not docker's: how many contents it has had, and who uses it.
    content_version: u64,
    services: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Spec {
    name: String,
    labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    data: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    templating: Option<Driver>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Driver {
    name: String,
}

impl From<Payload> for InspectedPayload {
    fn from(payload: Payload) -> Self {
        let spec = payload.spec.unwrap_or_default();
        let driver = Some(spec.template_driver).filter(|driver| !driver.is_empty());
        InspectedPayload {
            head: Head::new(payload.id, payload.version, payload.created_at, payload.updated_at),
            spec: Spec {
                name: spec.name,
                labels: sorted(&spec.labels),
                data: payload.content.map(|content| BASE64_STANDARD.encode(content.data)),
                templating: driver.map(|name| Driver { name }),
            },
            content_version: payload.edition,
            services: payload.services,
        }
    }
}
