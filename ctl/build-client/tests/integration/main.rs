//! Tests of the contexts, and of a build's stream against a scripted builder.

mod archive;
mod directory;
mod session;

use build_client::Context;
use build_core::listing::Listing;
use proto::wire::BuildFile;
use std::io::{self, Read};

/// Lists a context, and checks that a builder would accept the listing.
fn list(context: &dyn Context) -> Vec<BuildFile> {
    let (mut files, mut listing) = (Vec::new(), Listing::default());
    let listed = context.list(&mut |file| {
        files.push(file.clone());
        listing.push(file).map_err(io::Error::other)
    });
    listed.expect("a valid listing");
    files
}

fn paths(context: &dyn Context) -> Vec<String> {
    list(context).iter().map(|file| String::from_utf8_lossy(&file.path).into_owned()).collect()
}

fn read(context: &dyn Context, path: &str) -> io::Result<String> {
    let mut content = String::new();
    context.read(path.as_bytes())?.read_to_string(&mut content)?;
    Ok(content)
}
