//! The list of contexts.

use super::{
    listing::{Listing, Row},
    times,
};
use crate::contexts::{Context, NO_CONTEXT};
use gotmpl::Value;
use std::time::UNIX_EPOCH;

/// What a list of contexts shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Name", "NAME"),
        ("Current", "CURRENT"),
        ("Hosts", "MANAGERS"),
        ("User", "USER"),
        ("Role", "ROLE"),
        ("EndsAt", "CERTIFICATE ENDS"),
    ],
    table: "{{.Name}}\t{{.Current}}\t{{.Hosts}}\t{{.User}}\t{{.Role}}\t{{.EndsAt}}",
    quiet: "{{.Name}}",
};

/// The rows, first that of this machine's own daemon.
pub fn rows(contexts: &[Context], current: Option<&str>) -> Vec<Row> {
    let mark = |is_current: bool| if is_current { "*" } else { "" };
    let own = [NO_CONTEXT, mark(current.is_none()), "(local daemon)", "", "", ""].map(str::to_owned);
    let others = contexts.iter().map(|context| {
        let ends_at = context.ends_at().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let ends_at = ends_at.and_then(|at| i64::try_from(at.as_millis()).ok());
        [
            context.name.to_string(),
            mark(current == Some(context.name.as_str())).to_owned(),
            context.addresses().join(","),
            context.user.clone(),
            context.role.clone(),
            ends_at.map(times::go_text).unwrap_or_default(),
        ]
    });
    let row = |texts: [String; 6]| {
        LISTING
            .fields
            .iter()
            .zip(texts)
            .map(|((field, _), text)| (*field, Value::from(text.as_str())))
            .collect()
    };
    [own].into_iter().chain(others).map(row).collect()
}
