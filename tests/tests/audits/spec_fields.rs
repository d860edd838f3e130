//! Checks that every field of a service's spec is classified as harmless or guarded for users who are limited to stacks.

use anyhow::{Context, Result, ensure};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// The type and name of each field, by message. A nested message is `Outer.Inner`.
type Schema = BTreeMap<String, Vec<(String, String)>>;

fn schema() -> Result<Schema> {
    let mut schema = Schema::new();
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/schema"))? {
        let source = fs::read_to_string(file?.path())?;
        let code = Vec::from_iter(source.lines().filter_map(|line| line.split("//").next())).join(" ");
        // The open blocks, with the names of those that are messages.
        let mut blocks: Vec<Option<&str>> = Vec::new();
        for statement in code.split_inclusive(['{', '}', ';']) {
            let declaration = statement.split('=').next().unwrap_or_default();
            let words = Vec::from_iter(declaration.split([' ', ',', '>', '{']).filter(|it| !it.is_empty()));
            match (statement.chars().last(), words.as_slice()) {
                (Some('{'), ["message", name]) => blocks.push(Some(name)),
                (Some('{'), _) => blocks.push(None),
                (Some('}'), _) => blocks.truncate(blocks.len() - 1),
                (_, [.., kind, name]) if statement.contains('=') => {
                    let message = Vec::from_iter(blocks.iter().flatten().copied()).join(".");
                    schema.entry(message).or_default().push((kind.to_string(), name.to_string()));
                }
                _ => {}
            }
        }
    }
    Ok(schema)
}

fn add_fields(schema: &Schema, message: &str, fields: &mut BTreeSet<String>) {
    for (kind, name) in &schema[message] {
        let enclosing =
            [message].into_iter().chain(message.rmatch_indices('.').map(|(end, _)| &message[..end]));
        let mut candidates = enclosing.map(|outer| format!("{outer}.{kind}")).chain([kind.clone()]);
        if fields.insert(format!("{message}.{name}"))
            && let Some(nested) = candidates.find(|it| schema.contains_key(it))
        {
            add_fields(schema, &nested, fields);
        }
    }
}

#[test]
fn every_field_of_a_service_is_harmless_or_guarded() -> Result<()> {
    let mut fields = BTreeSet::new();
    add_fields(&schema()?, "ServiceSpec", &mut fields);
    let lines = include_str!("spec_fields.txt").lines().filter_map(|line| line.split('#').next());
    for line in lines.filter(|line| !line.is_empty()) {
        let entry = line.strip_prefix("harmless ").or(line.strip_prefix("guarded "));
        let (message, names) = entry.and_then(|it| it.split_once(':')).context(line)?;
        for name in names.split_whitespace() {
            ensure!(
                fields.remove(&format!("{message}.{name}")),
                "{message}.{name} is unknown, or listed twice"
            );
        }
    }
    ensure!(
        fields.is_empty(),
        "decide whether these can affect another stack, and list them in spec_fields.txt: {fields:?}"
    );
    Ok(())
}
