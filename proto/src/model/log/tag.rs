//! The tag of a container's lines: a text such as `{{.Name}}/{{.ID}}`.

use crate::model::template::{Fault, Template, quoted};
use std::{convert::Infallible, str::FromStr};

/// What an expression in a tag stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TagField {
    /// `.ID`: the first 12 characters of the container's id.
    Id,
    /// `.FullID`
    FullId,
    /// `.Name`
    Name,
    /// `.ImageID`: the first 12 characters of the image's id.
    ImageId,
    /// `.ImageFullID`
    ImageFullId,
    /// `.ImageName`
    ImageName,
    /// `.DaemonName`
    DaemonName,
    /// `.Command`
    Command,
    /// `index .ContainerLabels "NAME"`; empty if the container has no such label.
    Label(String),
}

/// A tag before the container is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogTag(Template<TagField>);

impl LogTag {
    /// Writes the tag with the values that `value` tells.
    pub fn fill(&self, value: impl Fn(&TagField) -> String) -> String {
        let filled: Result<String, Infallible> = self.0.try_fill(|field| Ok(value(field)));
        filled.unwrap_or_else(|never| match never {})
    }
}

impl FromStr for LogTag {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let read = Template::read(text, field).map_err(|fault| match fault {
            Fault::Open { .. } => "unclosed template expression: {{ without }}".to_owned(),
            Fault::Unknown { expression, .. } => format!(
                "unknown field `{}`: use .ID, .FullID, .Name, .ImageID, .ImageFullID, .ImageName, .DaemonName, .Command or \
                 index .ContainerLabels \"NAME\"",
                expression.chars().take(60).collect::<String>()
            ),
        });
        read.map(Self)
    }
}

fn field(expression: &str) -> Option<TagField> {
    Some(match expression {
        ".ID" => TagField::Id,
        ".FullID" | ".ContainerID" => TagField::FullId,
        ".Name" | ".ContainerName" => TagField::Name,
        ".ImageID" => TagField::ImageId,
        ".ImageFullID" | ".ContainerImageID" => TagField::ImageFullId,
        ".ImageName" | ".ContainerImageName" => TagField::ImageName,
        ".DaemonName" => TagField::DaemonName,
        ".Command" => TagField::Command,
        _ => {
            let rest = expression.strip_prefix("index")?.trim_start().strip_prefix(".ContainerLabels")?;
            TagField::Label(quoted(rest)?.to_owned())
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_filled_in_or_refused_with_what_there_is() {
        let tag: LogTag = r#"{{.Name}}/{{ .ID }} {{index .ContainerLabels "tier"}}!"#.parse().unwrap();
        assert_eq!(tag.fill(|field| format!("<{field:?}>")), r#"<Name>/<Id> <Label("tier")>!"#);
        assert!(
            "{{.Task.Slot}}".parse::<LogTag>().unwrap_err().contains("unknown field `.Task.Slot`: use .ID")
        );
        assert!("{{.ID".parse::<LogTag>().unwrap_err().contains("without }}"));
    }
}
