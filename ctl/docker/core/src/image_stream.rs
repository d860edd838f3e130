//! What docker's API says while images come and go: one JSON object a line.

use proto::{
    image_reference::{DEFAULT_TAG, Parts, canonical_name, split_registry},
    wire::PullProgress,
};
use serde::Serialize;

/// One line.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamLine {
    /// Text that clients print as it is.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    stream: Option<String>,
    /// How far something is.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    status: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    progress_detail: Option<ProgressDetail>,
    /// What is under way: a layer.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    id: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    error_detail: Option<ErrorDetail>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    error: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    aux: Option<Pushed>,
}

/// What a registry has now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pushed {
    tag: String,
    digest: String,
    size: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
struct ProgressDetail {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    current: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    total: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct ErrorDetail {
    message: String,
}

impl StreamLine {
    /// Text to be printed, with its line end.
    pub fn text(text: String) -> Self {
        StreamLine { stream: Some(text), ..Default::default() }
    }

    /// What is being done.
    pub fn status(status: String) -> Self {
        StreamLine { status: Some(status), ..Default::default() }
    }

    /// Returns the first line of a pull, which clients print as `TAG: Pulling from REPOSITORY`.
    pub fn pulling(image: &str) -> Self {
        let Parts { name, tag, digest } = Parts::split(image);
        let name = canonical_name(name);
        let id = Some(digest.or(tag).unwrap_or(DEFAULT_TAG).to_owned());
        StreamLine { id, ..Self::status(format!("Pulling from {}", split_registry(&name).1)) }
    }

    /// Why it came to nothing.
    pub fn failure(message: &str) -> Self {
        let error_detail = Some(ErrorDetail { message: message.to_owned() });
        StreamLine { error_detail, error: Some(message.to_owned()), ..Default::default() }
    }

    /// What a name stands for at the registry that it was pushed to: for people, and for programs.
    pub fn pushed(tag: &str, last: &PullProgress) -> [Self; 2] {
        let (digest, size) = (last.digest.clone(), last.total_bytes);
        let told = Self::status(format!("{tag}: digest: {digest} size: {size}"));
        let aux = Some(Pushed { tag: tag.to_owned(), digest, size });
        [told, StreamLine { progress_detail: Some(ProgressDetail::default()), aux, ..Default::default() }]
    }

    /// How far a layer is.
    pub fn layer(progress: &PullProgress) -> Self {
        let (status, is_counted) = match progress.status.as_str() {
            "waiting" => ("Pulling fs layer", false),
            "downloading" => ("Downloading", true),
            "unpacking" => ("Extracting", false),
            "done" => ("Pull complete", false),
            "pushing" => ("Pushing", true),
            "pushed" => ("Pushed", false),
            "exists" => ("Layer already exists", false),
            other => (other, false),
        };
        let detail = ProgressDetail { current: Some(progress.done_bytes), total: Some(progress.total_bytes) };
        let digest = progress.layer.rsplit(':').next().unwrap_or_default();
        StreamLine {
            status: Some(status.to_owned()),
            progress_detail: Some(if is_counted { detail } else { ProgressDetail::default() }),
            id: Some(digest.chars().take(12).collect()),
            ..Default::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_are_told_in_dockers_words() {
        let progress = |status: &str| PullProgress {
            layer: "sha256:0123456789abcdef".into(),
            status: status.into(),
            done_bytes: 1,
            total_bytes: 2,
            ..Default::default()
        };
        let told = |status| serde_json::to_string(&StreamLine::layer(&progress(status))).unwrap();
        let downloading =
            r#"{"status":"Downloading","progressDetail":{"current":1,"total":2},"id":"0123456789ab"}"#;
        assert_eq!(told("downloading"), downloading);
        assert_eq!(told("done"), r#"{"status":"Pull complete","progressDetail":{},"id":"0123456789ab"}"#);
        let last = PullProgress { digest: "sha256:ab".into(), total_bytes: 7, ..Default::default() };
        let pushed = serde_json::to_string(&StreamLine::pushed("1", &last)).unwrap();
        let (people, programs) = (
            r#"{"status":"1: digest: sha256:ab size: 7"}"#,
            r#"{"progressDetail":{},"aux":{"Tag":"1","Digest":"sha256:ab","Size":7}}"#,
        );
        assert_eq!(pushed, format!("[{people},{programs}]"));
        let failed = serde_json::to_string(&StreamLine::failure("no")).unwrap();
        assert_eq!(failed, r#"{"errorDetail":{"message":"no"},"error":"no"}"#);
    }
}
