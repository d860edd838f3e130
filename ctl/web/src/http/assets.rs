//! The embedded scripts and stylesheets. Their URLs contain a digest, so browsers cache them for good.

use super::response::Response;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::digest::{Context, SHA256};
use std::sync::LazyLock;

macro_rules! embed {
    ($($name:literal,)*) => { &[$(($name, include_str!(concat!("../../assets/", $name)))),*] };
}

static FILES: &[(&str, &str)] = embed![
    "app.js",
    "base.css",
    "clipboard.js",
    "components.css",
    "layout.css",
    "live.js",
    "login.js",
    "logo.svg",
    "logs.js",
    "terminal.js",
    "vendor/htmx/htmx.min.js",
    "vendor/xterm-addon-fit/addon-fit.mjs",
    "vendor/xterm/xterm.css",
    "vendor/xterm/xterm.mjs",
];

static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut digest = Context::new(&SHA256);
    FILES.iter().for_each(|(_, content)| digest.update(content.as_bytes()));
    URL_SAFE_NO_PAD.encode(&digest.finish().as_ref()[..9])
});

pub fn url(name: &str) -> String {
    format!("/assets/{}/{name}", *VERSION)
}

/// Returns the asset at a request's path.
pub fn find(path: &str) -> Option<Response> {
    let (version, wanted) = path.strip_prefix("/assets/")?.split_once('/')?;
    let (name, content) = FILES.iter().find(|(name, _)| *name == wanted)?;
    let content_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    // During an upgrade, the page may come from a manager with other assets.
    let caching = if version == *VERSION { "max-age=31536000, immutable" } else { "no-store" };
    Some(Response::bytes(content_type, *content).header("cache-control", caching))
}
