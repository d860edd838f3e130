//! Where a copy goes, and what it is called there: docker's rules.

use super::CopyFailed;
use docker_core::container::file::base;

/// One of the two ends of a copy, as people write them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// Standard input or output.
    Pipe,
    /// A path here.
    Here(String),
    /// A path in a container.
    Container {
        /// The container.
        name: String,
        /// The path.
        path: String,
    },
}

impl End {
    /// Reads `CONTAINER:PATH`, a path or `-`. A path here that has a colon begins with `/` or `.`.
    pub fn parse(text: &str) -> End {
        match text.split_once(':') {
            _ if text == "-" => End::Pipe,
            Some((name, path)) if !name.is_empty() && !text.starts_with(['/', '.']) => {
                // As in docker, it begins at the top, wherever the container's program runs.
                End::Container { name: name.to_owned(), path: format!("/{}", path.trim_start_matches('/')) }
            }
            _ => End::Here(text.to_owned()),
        }
    }
}

/// The folder that an archive is unpacked in, and what the copy is called in it.
#[derive(Debug, PartialEq, Eq)]
pub struct Landing {
    /// The folder.
    pub folder: String,
    /// The name; `.` puts the content of a folder there.
    pub name: String,
}

/// Decides where a file or folder goes, given what is at the target: a folder, something else, or nothing.
pub fn landing(name: &str, is_folder: bool, target: &str, at: Option<bool>) -> Result<Landing, CopyFailed> {
    let beside = || Landing { folder: parent(target).to_owned(), name: base(target).to_owned() };
    match at {
        Some(true) => Ok(Landing { folder: target.to_owned(), name: name.to_owned() }),
        Some(false) if is_folder => Err(CopyFailed::OverFile(target.to_owned())),
        // Whoever writes a slash means a folder.
        None if !is_folder && (target.ends_with('/') || base(target) == ".") => {
            Err(CopyFailed::NoFolder(target.to_owned()))
        }
        Some(false) | None => Ok(beside()),
    }
}

/// The path without its last part.
pub fn parent(path: &str) -> &str {
    match path.trim_end_matches('/').rsplit_once('/') {
        None => ".",
        Some(("", _)) => "/",
        Some((parent, _)) => parent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_and_paths_are_told_apart() {
        let container =
            |name: &str, path: &str| End::Container { name: name.to_owned(), path: path.to_owned() };
        assert_eq!(End::parse("web.1:/etc"), container("web.1", "/etc"));
        assert_eq!(End::parse("web:etc/a:b"), container("web", "/etc/a:b"));
        for here in ["file", "./a:b", "/a:b", "../x", ":x"] {
            assert_eq!(End::parse(here), End::Here(here.to_owned()));
        }
        assert_eq!(End::parse("-"), End::Pipe);
    }

    #[test]
    fn copies_land_where_dockers_do() {
        let lands = |source: &str, is_folder, target: &str, at| {
            landing(base(source), is_folder, target, at)
                .map(|Landing { folder, name }| format!("{folder} {name}"))
                .ok()
        };
        let (folder, file) = (Some(true), Some(false));
        for (source, is_folder, target, at, expected) in [
            ("/a/file", false, "/to", folder, Some("/to file")),
            ("/a/file", false, "/to/old", file, Some("/to old")),
            ("/a/file", false, "/to/new", None, Some("/to new")),
            ("/a/file", false, "/to/new/", None, None),
            ("/a/dir", true, "/to", folder, Some("/to dir")),
            ("/a/dir/", true, "/to/", folder, Some("/to/ dir")),
            ("/a/dir/.", true, "/to", folder, Some("/to .")),
            ("/a/dir", true, "/to/new/", None, Some("/to new")),
            ("/a/dir/.", true, "/new", None, Some("/ new")),
            ("/a/dir", true, "/to/old", file, None),
            ("/", true, "/to", folder, Some("/to .")),
        ] {
            assert_eq!(lands(source, is_folder, target, at).as_deref(), expected, "{source} {target} {at:?}");
        }
    }
}
