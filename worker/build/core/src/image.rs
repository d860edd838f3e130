//! The config and the manifest of a built image.

use crate::cache::Blob;
use serde_json::{Map, Value, json};

/// The media type of the manifest.
pub const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG_TYPE: &str = "application/vnd.oci.image.config.v1+json";
const GZIP_LAYER_TYPE: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// A step in the history of the image.
pub struct Addition<'a> {
    /// The instruction.
    pub created_by: &'a str,
    /// The time at which the step ran, in RFC 3339. `None` for a step that only changes the config.
    pub created: Option<String>,
    /// The layer, if the step changed files.
    pub blob: Option<Blob>,
}

/// Completes the planned config. `base` is the base image's config, and is empty for `scratch`.
///
/// A step that only changes the config has the time of the step before it, so a cached build has the same digest.
pub fn config(mut planned: Map<String, Value>, base: &Map<String, Value>, additions: &[Addition]) -> Vec<u8> {
    let array = |value: Option<&Value>| value.and_then(Value::as_array).cloned().unwrap_or_default();
    let mut diff_ids = array(base.get("rootfs").and_then(|rootfs| rootfs.get("diff_ids")));
    let mut history = array(planned.get("history"));
    // Tools match layers to entries by position, and a base image need not have a history.
    let described = history.iter().filter(|entry| entry["empty_layer"] != true).count();
    history.extend((described..diff_ids.len()).map(|_| json!({ "comment": "base image layer" })));
    let mut created = base.get("created").and_then(Value::as_str).unwrap_or("1970-01-01T00:00:00Z");
    for addition in additions {
        created = addition.created.as_deref().unwrap_or(created);
        let mut entry = json!({ "created": created, "created_by": addition.created_by });
        match addition.blob {
            Some(blob) => diff_ids.push(sha256(&blob.diff_id).into()),
            None => entry["empty_layer"] = true.into(),
        }
        history.push(entry);
    }
    planned.insert("created".into(), created.into());
    planned.insert("history".into(), history.into());
    planned.insert("rootfs".into(), json!({ "type": "layers", "diff_ids": diff_ids }));
    Value::Object(planned).to_string().into_bytes()
}

/// Returns the manifest. `base_layers` are the descriptors in the base image's manifest.
pub fn manifest(config: (&str, usize), base_layers: &[Value], additions: &[Addition]) -> Vec<u8> {
    let inherited = base_layers.iter().map(|layer| {
        let media_type = match layer["mediaType"].as_str() {
            Some("application/vnd.docker.image.rootfs.diff.tar.gzip") => GZIP_LAYER_TYPE.into(),
            Some("application/vnd.docker.image.rootfs.diff.tar") => {
                "application/vnd.oci.image.layer.v1.tar".into()
            }
            _ => layer["mediaType"].clone(),
        };
        json!({ "mediaType": media_type, "digest": layer["digest"], "size": layer["size"] })
    });
    let added = additions.iter().filter_map(|addition| addition.blob);
    let added = added.map(
        |blob| json!({ "mediaType": GZIP_LAYER_TYPE, "digest": sha256(&blob.digest), "size": blob.size }),
    );
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_TYPE,
        "config": { "mediaType": CONFIG_TYPE, "digest": config.0, "size": config.1 },
        "layers": Vec::from_iter(inherited.chain(added)),
    });
    manifest.to_string().into_bytes()
}

fn sha256(digest: &[u8; 32]) -> String {
    format!("sha256:{}", hex::encode(digest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_matches_the_layers_and_has_no_time_of_its_own() {
        let base = json!({ "created": "2020-01-01T00:00:00Z", "rootfs": { "diff_ids": ["sha256:00"] } });
        let blob = Some(Blob { diff_id: [1; 32], digest: [2; 32], size: 3, max_modified_at: None });
        let additions = [
            Addition { created_by: "ENV A=1", created: None, blob: None },
            Addition { created_by: "RUN make", created: Some("2021-01-01T00:00:00Z".into()), blob },
            Addition { created_by: "USER app", created: None, blob: None },
        ];
        let config: Value =
            serde_json::from_slice(&config(Map::new(), base.as_object().unwrap(), &additions)).unwrap();
        assert_eq!(config["created"], "2021-01-01T00:00:00Z");
        assert_eq!(config["rootfs"]["diff_ids"], json!(["sha256:00", sha256(&[1; 32])]));
        let history = config["history"].as_array().unwrap();
        assert_eq!(
            Vec::from_iter(history.iter().map(|entry| entry["empty_layer"] == true)),
            [false, true, false, true]
        );
        assert_eq!(history[1]["created"], "2020-01-01T00:00:00Z");
    }
}
