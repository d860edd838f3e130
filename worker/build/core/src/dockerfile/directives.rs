//! Parser directives: the `# NAME=VALUE` comments at the top of a Dockerfile.

use super::{Dockerfile, checks::CheckConfig};
use crate::diagnostic::{Diagnostics, Position, quote};
use proto::image_reference::{Parts, split_registry};

/// Applies the directives to `file`. Returns false if the file is for another frontend.
pub(super) fn parse(bytes: &[u8], file: &mut Dockerfile, errors: &mut Diagnostics) -> bool {
    let mut seen = Vec::new();
    for (line, number) in bytes.split(|&byte| byte == b'\n').zip(1u32..) {
        if number == 1 && line.starts_with(b"#!") {
            continue;
        }
        let line = String::from_utf8_lossy(line);
        let Some((name, rest)) = line.trim_start().strip_prefix('#').and_then(|rest| rest.split_once('='))
        else {
            break;
        };
        let (name, value) = (name.trim().to_ascii_lowercase(), rest.trim());
        if value.is_empty() || !["syntax", "escape", "check"].contains(&name.as_str()) {
            break;
        }
        let column = line[..line.len() - rest.trim_start().len()].chars().count() + 1;
        let position = Position { line: number, column: column as u32 };
        if seen.contains(&name) {
            errors.add(position, format!("the `{name}` directive is repeated: remove one"));
            continue;
        }
        match name.as_str() {
            "syntax" if is_dockerfile_frontend(value) => {}
            "syntax" => {
                let message = format!(
                    "cannot run the frontend {}: use `# syntax=docker/dockerfile:1`, or build the image with \
                     BuildKit and import it with `shoal image load`",
                    quote(value)
                );
                errors.add(position, message);
                return false;
            }
            "escape" if matches!(value, "\\" | "`") => file.has_backtick_escape = value == "`",
            "escape" => {
                errors.add(position, format!("invalid escape character {}: use \\ or `", quote(value)));
            }
            _ => match CheckConfig::parse(value) {
                Ok(checks) => file.checks = checks,
                Err(message) => errors.add(position, message),
            },
        }
        seen.push(name);
    }
    true
}

/// Checks for Docker's own frontend, in any version and also from a mirror.
fn is_dockerfile_frontend(value: &str) -> bool {
    let reference = value.split_whitespace().next().unwrap_or_default();
    let (_, path) = split_registry(Parts::split(reference).name);
    let mut components = path.rsplit('/');
    matches!(components.next(), Some("dockerfile" | "dockerfile-upstream"))
        && components.next() == Some("docker")
}
