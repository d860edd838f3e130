//! One image as docker's API describes it, and how it came about.

use crate::{
    container::inspect::GraphDriver,
    image::{familiar, virtual_size},
    times::rfc3339,
    version::ApiVersion,
};
use jiff::Timestamp;
use proto::wire::{ImageSummary, InspectImageResponse};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Since when docker leaves the parent of an image out that has none, as all do that were not built on the node.
const NO_PARENT_SINCE: ApiVersion = ApiVersion(1, 52);
/// The first version without `Container` and `ContainerConfig`.
const NO_CONTAINER_SINCE: ApiVersion = ApiVersion(1, 45);
/// The first version whose `Config` omits the fields that the image does not set.
const SPARSE_CONFIG_SINCE: ApiVersion = ApiVersion(1, 50);

/// One image.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedImage {
    id: String,
    repo_tags: Vec<String>,
    repo_digests: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    parent: Option<&'static str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    comment: Option<String>,
    created: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    container: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    container_config: Option<Value>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    docker_version: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    author: Option<String>,
    config: Value,
    architecture: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    variant: Option<String>,
    os: String,
    size: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    virtual_size: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    graph_driver: Option<GraphDriver>,
    #[serde(rename = "RootFS")]
    root_fs: RootFs,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct RootFs {
    r#type: &'static str,
    layers: Vec<String>,
}

impl InspectedImage {
    /// Describes an image as clients of a version read it. Its config may be anything that its builder wrote.
    pub fn new(image: InspectImageResponse, version: ApiVersion) -> Result<Self, serde_json::Error> {
        let whole: Value = serde_json::from_str(&image.config_json)?;
        let summary = image.summary.unwrap_or_default();
        let string = |value: &Value| value.as_str().filter(|string| !string.is_empty()).map(str::to_owned);
        let last_comment =
            whole["history"].as_array().and_then(|history| string(&history.last()?["comment"]));
        // Older versions have these fields even if they are empty.
        let empty = (version < NO_PARENT_SINCE).then(String::new);
        let has_container = version < NO_CONTAINER_SINCE;
        let config = &whole["config"];
        Ok(InspectedImage {
            container: has_container.then(|| string(&whole["container"]).unwrap_or_default()),
            container_config: has_container.then(|| with_zero_values(&whole["container_config"])),
            docker_version: string(&whole["docker_version"]).or_else(|| empty.clone()),
            graph_driver: (version < NO_PARENT_SINCE).then(GraphDriver::overlay),
            comment: string(&whole["comment"]).or(last_comment).or_else(|| empty.clone()),
            author: string(&whole["author"]).or(empty),
            variant: string(&whole["variant"]),
            repo_tags: names(&summary.references),
            repo_digests: names(&summary.digests),
            parent: (version < NO_PARENT_SINCE).then_some(""),
            created: rfc3339(summary.created_at),
            config: if version < SPARSE_CONFIG_SINCE { with_zero_values(config) } else { config.clone() },
            architecture: image.arch,
            os: image.os,
            size: summary.size_bytes,
            virtual_size: virtual_size(summary.size_bytes, version),
            root_fs: RootFs { r#type: "layers", layers: image.layer_digests },
            id: summary.id,
        })
    }
}

/// Adds the fields that Docker returns even if the image does not set them, because clients index them unconditionally.
fn with_zero_values(config: &Value) -> Value {
    let mut complete = json!({
        "Hostname": "", "Domainname": "", "User": "", "AttachStdin": false, "AttachStdout": false,
        "AttachStderr": false, "Tty": false, "OpenStdin": false, "StdinOnce": false, "Env": null, "Cmd": null,
        "Image": "", "Volumes": null, "WorkingDir": "", "Entrypoint": null, "OnBuild": null, "Labels": null,
    });
    for (name, value) in config.as_object().into_iter().flatten() {
        complete[name] = value.clone();
    }
    complete
}

fn names(names: &[String]) -> Vec<String> {
    names.iter().map(|name| familiar(name).to_owned()).collect()
}

/// One step of building an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct HistoryStep {
    /// The image's id at the last step; the others have none any more.
    pub id: String,
    /// In seconds.
    pub created: i64,
    /// What was run.
    pub created_by: String,
    /// The image's names, at the last step.
    pub tags: Option<Vec<String>>,
    /// What its layer takes, in bytes; none if it made none.
    pub size: u64,
    /// What its builder said.
    pub comment: String,
}

/// As the image has it; every field may be missing.
#[derive(Deserialize)]
struct Written {
    created: Option<String>,
    created_by: Option<String>,
    comment: Option<String>,
    #[serde(default)]
    empty_layer: bool,
}

/// The steps in which an image was built, the last one first. Sizes are those of its layers in order.
pub fn history(image: InspectImageResponse) -> Result<Vec<HistoryStep>, serde_json::Error> {
    #[derive(Deserialize)]
    struct Config {
        history: Option<Vec<Written>>,
    }
    let config: Config = serde_json::from_str(&image.config_json)?;
    let mut sizes = image.layer_sizes.into_iter();
    let step = |written: Written| HistoryStep {
        id: "<missing>".to_owned(),
        created: written
            .created
            .and_then(|time| time.parse::<Timestamp>().ok())
            .map_or(0, Timestamp::as_second),
        created_by: written.created_by.unwrap_or_default(),
        tags: None,
        size: if written.empty_layer { 0 } else { sizes.next().unwrap_or(0) },
        comment: written.comment.unwrap_or_default(),
    };
    let mut steps: Vec<HistoryStep> = config.history.unwrap_or_default().into_iter().map(step).collect();
    steps.reverse();
    let ImageSummary { id, references, created_at, .. } = image.summary.unwrap_or_default();
    if steps.is_empty() {
        // Its builder left no history.
        let (created, size) = (created_at.div_euclid(1000), sizes.sum());
        let nothing = String::new;
        steps.push(HistoryStep {
            id: nothing(),
            created,
            created_by: nothing(),
            tags: None,
            size,
            comment: nothing(),
        });
    }
    steps[0].id = id;
    steps[0].tags = Some(names(&references)).filter(|tags| !tags.is_empty());
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_described_as_docker_describes_it() {
        let summary = ImageSummary {
            id: "sha256:cafe".into(),
            references: vec!["docker.io/library/nginx:1.27".into(), "registry:5000/team/web:v1".into()],
            digests: vec!["docker.io/library/nginx@sha256:abc".into()],
            created_at: 1_700_000_000_000,
            size_bytes: 142_300_000,
            ..Default::default()
        };
        let answer = InspectImageResponse {
            summary: Some(summary),
            os: "linux".into(),
            arch: "amd64".into(),
            config_json: r#"{"config":{"Cmd":["nginx"]},"history":[]}"#.into(),
            layer_digests: vec!["sha256:l1".into()],
            layer_sizes: vec![142_300_000],
        };
        let told =
            |version| serde_json::to_value(InspectedImage::new(answer.clone(), version).unwrap()).unwrap();
        let mut expected = json!({
            "Id": "sha256:cafe",
            "RepoTags": ["nginx:1.27", "registry:5000/team/web:v1"],
            "RepoDigests": ["nginx@sha256:abc"],
            "Created": "2023-11-14T22:13:20Z",
            "Config": {"Cmd": ["nginx"]},
            "Architecture": "amd64",
            "Os": "linux",
            "Size": 142_300_000,
            "RootFS": {"Type": "layers", "Layers": ["sha256:l1"]},
        });
        assert_eq!(told(ApiVersion::NEWEST), expected);
        for field in ["Parent", "Comment", "Author", "DockerVersion"] {
            expected[field] = "".into();
        }
        expected["GraphDriver"] = json!({"Name": "overlay2", "Data": {}});
        assert_eq!(told(ApiVersion(1, 50)), expected);
        expected["Container"] = "".into();
        expected["ContainerConfig"] = with_zero_values(&Value::Null);
        expected["Config"] = with_zero_values(&Value::Null);
        expected["Config"]["Cmd"] = json!(["nginx"]);
        assert_eq!(told(ApiVersion(1, 44)), expected);
        expected["VirtualSize"] = 142_300_000.into();
        assert_eq!(told(ApiVersion(1, 43)), expected);
    }

    #[test]
    fn the_steps_that_made_a_layer_have_its_size() {
        let config_json = r#"{"history": [
            {"created": "2023-11-14T22:13:20Z", "created_by": "ADD rootfs.tar /"},
            {"created_by": "ENV A=1", "empty_layer": true},
            {"created_by": "RUN make", "comment": "by hand"}
        ]}"#;
        let image = |config_json: &str| InspectImageResponse {
            summary: Some(ImageSummary {
                id: "sha256:a".into(),
                references: vec!["docker.io/library/app:1".into()],
                ..Default::default()
            }),
            config_json: config_json.into(),
            layer_sizes: vec![70, 7],
            ..Default::default()
        };
        let steps = history(image(config_json)).unwrap();
        let shown: Vec<_> = steps.iter().map(|step| (step.created_by.as_str(), step.size)).collect();
        assert_eq!(shown, [("RUN make", 7), ("ENV A=1", 0), ("ADD rootfs.tar /", 70)]);
        assert_eq!((steps[0].id.as_str(), &steps[0].tags), ("sha256:a", &Some(vec!["app:1".into()])));
        assert_eq!((steps[2].id.as_str(), steps[2].created), ("<missing>", 1_700_000_000));
        assert_eq!(history(image("{}")).unwrap()[0].size, 77);
    }
}
