//! Where the content of a secret or config comes from: a file, or standard input.

use proto::model::PayloadKind;
use std::{
    fs::File,
    io::{self, Read},
};

/// Reads a content from a file or standard input.
pub fn read(kind: PayloadKind, path: &str) -> Result<Vec<u8>, String> {
    let (from, read) = match path {
        "-" => ("standard input", bounded(kind, io::stdin().lock())),
        path => (path, File::open(path).and_then(|file| bounded(kind, file))),
    };
    let read =
        read.map_err(|why| format!("cannot read {from}: {why}; specify a file, or - for standard input"))?;
    check_size(kind, from, read)
}

/// Reads a content from a file.
pub fn read_file(kind: PayloadKind, path: &str) -> Result<Vec<u8>, String> {
    let read = File::open(path).and_then(|file| bounded(kind, file));
    check_size(kind, path, read.map_err(|why| format!("cannot read {path}: {why}"))?)
}

/// No more than is needed to see that it is too large.
fn bounded(kind: PayloadKind, source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(kind.content_bytes_end() as u64).read_to_end(&mut bytes).map(|_| bytes)
}

fn check_size(kind: PayloadKind, from: &str, bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    let end = kind.content_bytes_end();
    match bytes.len() >= end {
        true => Err(format!(
            "{from} is too large: a {kind} must be smaller than {end} bytes; put larger data in an image or a volume"
        )),
        false => Ok(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_missing_or_has_no_end_is_named() {
        let refused = read(PayloadKind::Secret, "/no/such/file").unwrap_err();
        assert!(refused.starts_with("cannot read /no/such/file: "), "{refused}");
        let refused = read(PayloadKind::Secret, "/dev/zero").unwrap_err();
        assert!(
            refused.starts_with("/dev/zero is too large: a secret must be smaller than 512000 bytes"),
            "{refused}"
        );
        assert_eq!(read(PayloadKind::Config, "/dev/null"), Ok(Vec::new()));
    }
}
