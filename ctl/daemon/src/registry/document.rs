//! Validation of pushed manifests and indexes, in the OCI formats and in Docker's schema 2.

use super::{
    annotations::Annotations,
    error::{ApiError, Code},
};
use manager_core::state::records::{catalog::Manifest, catalog_change::CatalogError};
use proto::content_digest::ContentDigest;
use serde::Deserialize;
use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

/// The maximum size of a manifest, as the specification recommends.
pub(super) const BYTES_MAX: usize = 4 << 20;
/// The maximum number of descriptors in a manifest. Their digests go into the replicated state.
const DESCRIPTORS_MAX: usize = 1_000;

pub(super) const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const DOCKER_LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
/// Prefixes of the media types of layers that clients do not upload.
const FOREIGN_LAYERS: [&str; 2] =
    ["application/vnd.oci.image.layer.nondistributable.", "application/vnd.docker.image.rootfs.foreign."];

/// Held while parsing, which can take many times a manifest's size: a type error quotes the whole value, with escapes.
static PARSING: Mutex<()> = Mutex::new(());

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    media_type: String,
    digest: ContentDigest,
    size: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    schema_version: u32,
    media_type: Option<String>,
    artifact_type: Option<String>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
    manifests: Option<Vec<Descriptor>>,
    subject: Option<Descriptor>,
    annotations: Option<Annotations>,
}

/// A well-formed manifest or index.
#[derive(Debug)]
pub(super) struct Document {
    media_type: String,
    /// The config, then the layers.
    blobs: Vec<Descriptor>,
    children: Vec<Descriptor>,
    subject: Option<ContentDigest>,
    /// The type under which it is listed as a referrer.
    pub artifact_type: Option<String>,
    pub annotations: Annotations,
}

fn invalid(cause: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::ManifestInvalid, format!("invalid manifest: {:.400}", cause.to_string()))
}

impl Document {
    /// Parses a manifest that was sent with the given `Content-Type`. Blocks while another one is parsed.
    pub(super) fn parse(bytes: &[u8], content_type: Option<&str>) -> Result<Self, ApiError> {
        // Serde would also read the fields from an array.
        if !bytes.trim_ascii_start().starts_with(b"{") {
            return Err(invalid("expected a JSON object"));
        }
        let _parsing = PARSING.lock().unwrap_or_else(PoisonError::into_inner);
        let fields: Fields = serde_json::from_slice(bytes).map_err(invalid)?;
        if fields.schema_version != 2 {
            return Err(invalid("`schemaVersion` must be 2: push in the OCI format or in Docker's schema 2"));
        }
        let header = content_type.and_then(|value| value.split(';').next()).map(str::trim);
        let media_type = match (header, fields.media_type.as_deref()) {
            (Some(header), Some(field)) if header != field => {
                return Err(invalid(format!("Content-Type is `{header}`, but `mediaType` is `{field}`")));
            }
            (Some(media_type), _) | (None, Some(media_type)) => media_type.to_owned(),
            (None, None) => return Err(invalid("it has no media type: set Content-Type or `mediaType`")),
        };
        let mut artifact_type = fields.artifact_type.filter(|artifact_type| !artifact_type.is_empty());
        // A document with the fields of both kinds would mean different things to different clients.
        let (blobs, children) = match (media_type.as_str(), fields.config, fields.layers, fields.manifests) {
            (OCI_MANIFEST | DOCKER_MANIFEST, Some(config), layers, None) => {
                artifact_type.get_or_insert_with(|| config.media_type.clone());
                ([config].into_iter().chain(layers.unwrap_or_default()).collect(), Vec::new())
            }
            (OCI_INDEX | DOCKER_LIST, None, None, manifests) => (Vec::new(), manifests.unwrap_or_default()),
            (OCI_MANIFEST | DOCKER_MANIFEST, ..) => {
                return Err(invalid("an image manifest must have `config` and no `manifests`"));
            }
            (OCI_INDEX | DOCKER_LIST, ..) => {
                return Err(invalid("an index must not have `config` or `layers`"));
            }
            (other, ..) => {
                return Err(invalid(format!(
                    "unsupported media type `{other}`: use {OCI_MANIFEST} or {OCI_INDEX}"
                )));
            }
        };
        if blobs.len() + children.len() > DESCRIPTORS_MAX {
            return Err(invalid(format!("it has more than {DESCRIPTORS_MAX} descriptors")));
        }
        let (subject, annotations) =
            (fields.subject.map(|subject| subject.digest), fields.annotations.unwrap_or_default());
        Ok(Self { media_type, blobs, children, subject, artifact_type, annotations })
    }

    /// Checks the descriptors against a repository, and returns the entry for the catalog. `size_of` looks up content in
    /// that repository. The subject and foreign layers may be absent.
    pub(super) fn resolve(
        self,
        repository: &str,
        size_of: impl Fn(&ContentDigest) -> Option<u64>,
    ) -> Result<Manifest, ApiError> {
        let present = |descriptors: Vec<Descriptor>| -> Result<Vec<ContentDigest>, ApiError> {
            let (mut digests, mut seen) = (Vec::new(), BTreeSet::new());
            for (index, Descriptor { media_type, digest, size }) in descriptors.into_iter().enumerate() {
                match size_of(&digest) {
                    Some(actual) if actual != size => {
                        return Err(invalid(format!(
                            "{digest} has {actual} bytes, but its descriptor has size {size}"
                        )));
                    }
                    Some(_) => digests.extend(seen.insert(digest.clone()).then_some(digest)),
                    None if index > 0
                        && FOREIGN_LAYERS.iter().any(|prefix| media_type.starts_with(prefix)) => {}
                    None => {
                        return Err(CatalogError::MissingContent {
                            repository: repository.to_owned(),
                            digest,
                        }
                        .into());
                    }
                }
            }
            Ok(digests)
        };
        let (blobs, children) = (present(self.blobs)?, present(self.children)?);
        Ok(Manifest { media_type: self.media_type, blobs, children, subject: self.subject })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::{content_digest::Algorithm, testing::near};
    use serde_json::{Value, json};

    fn digest(content: &str) -> ContentDigest {
        ContentDigest::of(Algorithm::Sha256, content.as_bytes())
    }

    fn descriptor(media_type: &str, content: &str) -> Value {
        json!({ "mediaType": media_type, "digest": digest(content), "size": content.len() })
    }

    /// Returns an image manifest in which `fields` replace the defaults.
    fn image(fields: Value) -> Value {
        let mut manifest = json!({ "schemaVersion": 2, "mediaType": OCI_MANIFEST, "config": descriptor("a/config", "config") });
        manifest.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        manifest
    }

    fn parse(manifest: &Value) -> Result<Document, ApiError> {
        Document::parse(manifest.to_string().as_bytes(), None)
    }

    /// Resolves a manifest in a repository that has `config` and `layer`.
    fn resolve(document: Document) -> Result<Manifest, ApiError> {
        let size_of = |wanted: &ContentDigest| {
            ["config", "layer"]
                .into_iter()
                .find(|content| digest(content) == *wanted)
                .map(|content| content.len() as u64)
        };
        document.resolve("shoal.internal/app", size_of)
    }

    #[test]
    fn an_image_lists_each_stored_blob_once_and_needs_no_subject_or_foreign_layer() {
        let foreign = descriptor("application/vnd.docker.image.rootfs.foreign.diff.tar.gzip", "elsewhere");
        let layers = [foreign, descriptor("a/layer", "layer"), descriptor("a/layer", "layer")];
        let manifest = image(json!({ "layers": layers, "subject": descriptor(OCI_MANIFEST, "later") }));
        let expected = Manifest {
            media_type: OCI_MANIFEST.into(),
            blobs: vec![digest("config"), digest("layer")],
            children: Vec::new(),
            subject: Some(digest("later")),
        };
        assert_eq!(resolve(parse(&manifest).unwrap()), Ok(expected));
    }

    #[test]
    fn the_artifact_type_defaults_to_that_of_the_config() {
        let artifact_type = |manifest: Value| parse(&manifest).unwrap().artifact_type;
        assert_eq!(artifact_type(image(json!({ "artifactType": "a/sbom" }))).unwrap(), "a/sbom");
        assert_eq!(artifact_type(image(json!({ "artifactType": "" }))).unwrap(), "a/config");
        assert_eq!(
            artifact_type(json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [] })),
            None
        );
    }

    #[test]
    fn the_content_type_supplies_or_matches_the_media_type() {
        let (typed, untyped) =
            (image(json!({})).to_string(), image(json!({ "mediaType": null })).to_string());
        let with_parameter = format!("{OCI_MANIFEST}; charset=utf-8");
        assert_eq!(
            Document::parse(untyped.as_bytes(), Some(&with_parameter)).unwrap().media_type,
            OCI_MANIFEST
        );
        assert!(Document::parse(untyped.as_bytes(), None).is_err());
        assert!(Document::parse(typed.as_bytes(), Some(DOCKER_MANIFEST)).is_err());
    }

    #[test]
    fn malformed_and_incomplete_manifests_are_rejected() {
        let wrong_size = json!({ "mediaType": "a/layer", "digest": digest("layer"), "size": 1 });
        let index = json!({ "schemaVersion": 2, "mediaType": DOCKER_LIST, "manifests": [descriptor(DOCKER_MANIFEST, "lost")] });
        let too_many = vec![descriptor("a/layer", "layer"); DESCRIPTORS_MAX];
        for (manifest, code, cause) in [
            (json!([2]), Code::ManifestInvalid, "JSON object"),
            (image(json!({ "schemaVersion": 1 })), Code::ManifestInvalid, "must be 2"),
            (image(json!({ "mediaType": "text/html" })), Code::ManifestInvalid, "unsupported media type"),
            (image(json!({ "config": null })), Code::ManifestInvalid, "must have `config`"),
            (image(json!({ "manifests": [] })), Code::ManifestInvalid, "no `manifests`"),
            (image(json!({ "mediaType": OCI_INDEX })), Code::ManifestInvalid, "an index must not"),
            (image(json!({ "layers": [{ "digest": "md5:1" }] })), Code::ManifestInvalid, "invalid digest"),
            (image(json!({ "layers": too_many })), Code::ManifestInvalid, "descriptors"),
            (image(json!({ "layers": [wrong_size] })), Code::ManifestInvalid, "has 5 bytes"),
            (
                image(json!({ "layers": [descriptor("a/layer", "lost")] })),
                Code::ManifestBlobUnknown,
                "upload it",
            ),
            (index, Code::ManifestBlobUnknown, "upload it"),
        ] {
            let error = parse(&manifest).and_then(resolve).unwrap_err();
            assert!(error.code == code && error.message.contains(cause), "{cause}: {error:?}");
        }
    }

    proptest! {
        #![proptest_config(crate::registry::seeded())]

        #[test]
        fn damaged_manifests_are_survived_and_never_refer_to_missing_blobs(text in near(&[
            r#"{"schemaVersion":2,"config":{"mediaType":"a/config","digest":"CONFIG","size":6},"layers":[{"mediaType":"a/layer","digest":"LAYER","size":5}]}"#,
            r#"{"schemaVersion":2,"manifests":[],"annotations":{"a":"b"}}"#,
        ])) {
            let text = text.replace("CONFIG", digest("config").as_str()).replace("LAYER", digest("layer").as_str());
            for media_type in [OCI_MANIFEST, OCI_INDEX] {
                if let Ok(manifest) = Document::parse(text.as_bytes(), Some(media_type)).and_then(resolve) {
                    prop_assert_eq!(manifest.blobs.is_empty(), media_type == OCI_INDEX);
                    prop_assert!(manifest.blobs.iter().all(|blob| [digest("config"), digest("layer")].contains(blob)));
                }
            }
        }
    }
}
