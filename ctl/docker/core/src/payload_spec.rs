//! Reading the secret or config that a client sends.

use base64::{Engine, prelude::BASE64_STANDARD};
use proto::{
    model::Problems,
    wire::{Content, PayloadKind, PayloadSpec},
};
use serde::Deserialize;
use std::collections::HashMap;

/// What is sent to create or update a secret or config.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PayloadBody {
    name: String,
    labels: HashMap<String, String>,
    data: Option<String>,
    driver: Driver,
    templating: Driver,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Driver {
    name: String,
}

impl PayloadBody {
    /// What it is to be, and what it is to hold if that was sent.
    pub fn read(self, kind: PayloadKind) -> Result<(PayloadSpec, Option<Content>), Problems> {
        let mut problems = Problems::default();
        if !self.driver.name.is_empty() {
            problems.add("Driver", "secret drivers are not supported: remove the field and send Data");
        }
        let data = self.data.and_then(|text| problems.take("Data", BASE64_STANDARD.decode(text)));
        let spec = PayloadSpec {
            kind: kind.into(),
            name: self.name,
            labels: self.labels,
            template_driver: self.templating.name,
        };
        problems.finish((spec, data.map(|data| Content { data })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::CLUSTER;

    #[test]
    fn a_secret_is_read_and_one_of_a_driver_is_refused() {
        let read = |json: &str| {
            let body: PayloadBody = CLUSTER.decode(json.as_bytes()).unwrap();
            body.read(PayloadKind::Secret).map_err(|problems| problems.to_string())
        };
        let (spec, content) = read(r#"{"Name":"key","Labels":null,"Data":"aHVudGVyMg=="}"#).unwrap();
        assert_eq!((spec.name.as_str(), content.unwrap().data), ("key", b"hunter2".to_vec()));
        assert_eq!(read(r#"{"Name":"key","Labels":{"a":"b"}}"#).unwrap().1, None);
        assert!(read(r#"{"Name":"key","Driver":{"Name":"vault"}}"#).unwrap_err().starts_with("Driver: "));
        assert!(read(r#"{"Name":"key","Data":"not base64"}"#).unwrap_err().starts_with("Data: "));
    }
}
