//! Generates `docs/reference/docker-api.md` from the routing table.

use crate::endpoints::{ENDPOINTS, Row, Support};
use proto::testing::{assert_generated, markdown_text};

const HEAD: &str = "# Docker API

<!-- Generated from the routing table by `SHOAL_WRITE=1 cargo test -p docker-core reference`. Do not edit. -->

This page lists the endpoints of the Docker Engine API and how far Shoal supports each. An unsupported endpoint responds with
status 501 and the note shown here. See [Docker clients](docker.md) for how to connect.

| Endpoint | Supported | Note |
| --- | --- | --- |
";

#[test]
fn the_reference_page_is_current() {
    let line = |row: &Row| {
        let (supported, note) = match row.support {
            Support::Yes => ("yes", ""),
            Support::Partly(missing) => ("partly", missing),
            Support::No(instead) => ("no", instead),
        };
        format!("| `{} {}` | {supported} | {} |\n", row.method, row.path, markdown_text(note))
    };
    let rows: String = ENDPOINTS.iter().map(line).collect();
    assert_generated("docs/reference/docker-api.md", &format!("{HEAD}{rows}"));
}
