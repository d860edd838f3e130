//! Security options.

use proto::model::confinement::SeccompProfile;
use std::io;

/// Words that stand for no file in `seccomp=`.
const NO_FILE: [&str; 2] = ["unconfined", "builtin"];

/// Returns a security option with its seccomp profile, if it has one, inline and in normal form.
pub fn inline_profile(text: &str, read_file: &dyn Fn(&str) -> io::Result<String>) -> Result<String, String> {
    let value = text.strip_prefix("seccomp").and_then(|rest| rest.strip_prefix(['=', ':']));
    let Some(value) = value.filter(|value| !value.is_empty() && !NO_FILE.contains(value)) else {
        return Ok(text.to_owned());
    };
    let profile = if value.trim_start().starts_with('{') {
        value.parse::<SeccompProfile>().map_err(|error| error.to_string())?
    } else {
        let remedy = "specify unconfined, or a profile file in Docker's JSON format";
        let content = read_file(value).map_err(|error| format!("cannot read {value}: {error}; {remedy}"))?;
        content.parse::<SeccompProfile>().map_err(|error| format!("{value}: {error}"))?
    };
    Ok(format!("seccomp={profile}"))
}

/// Returns the name of a security option.
pub fn name_of(option: &str) -> &str {
    option.split(['=', ':']).next().unwrap_or(option)
}
