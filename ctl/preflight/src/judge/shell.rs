//! Building blocks of the shell commands in remedies.

use proto::shell::quote;

/// Returns a command that writes a file which unprivileged services can read, whatever the umask. The path is not quoted.
pub fn write_file<'a>(directory: &str, file: &str, lines: impl IntoIterator<Item = &'a str>) -> String {
    let lines = lines.into_iter().map(quote).collect::<Vec<_>>().join(" ");
    format!(
        "mkdir -p -m 755 {directory} && printf '%s\\n' {lines} | install -m 644 /dev/stdin {directory}/{file}"
    )
}
