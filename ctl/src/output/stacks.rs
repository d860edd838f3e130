//! The list of stacks.

use super::{
    listing::{Listing, Row},
    quote, times,
};
use docker_core::{filters::Filters, words};
use gotmpl::Value;
use proto::wire::{Stack, StackSource, StackSpec};

/// What a list of stacks shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Services", "SERVICES"),
        ("Networks", "NETWORKS"),
        ("Secrets", "SECRETS"),
        ("Configs", "CONFIGS"),
        ("Status", "STATUS"),
        ("ExpiresAt", "EXPIRES"),
        ("Source", "SOURCE"),
        ("Commit", "COMMIT"),
    ],
    table: "{{.Name}}\t{{.Services}}\t{{.Networks}}\t{{.Secrets}}\t{{.Configs}}\t{{.Status}}",
    quiet: "{{.Name}}",
};

/// The keys a list of stacks can be filtered by.
pub const FILTERS: &[&str] = &["id", "name"];

/// Returns the rows of the stacks that match, by name. A stack that has only a source so far is listed too.
pub fn rows(mut stacks: Vec<Stack>, sources: &[StackSource], filters: &Filters, now_ms: i64) -> Vec<Row> {
    for source in sources {
        if !stacks.iter().any(|stack| name(stack) == source.stack) {
            let spec = StackSpec { name: source.stack.clone(), ..Default::default() };
            stacks.push(Stack { spec: Some(spec), ..Default::default() });
        }
    }
    let matches = |stack: &Stack| {
        filters.any("id", |id| stack.id.starts_with(id))
            && filters.any("name", |wanted| name(stack).starts_with(wanted))
    };
    stacks.retain(matches);
    stacks.sort_by(|a, b| name(a).cmp(name(b)));
    let source = |stack: &Stack| sources.iter().find(|source| source.stack == name(stack));
    stacks.iter().map(|stack| row(stack, source(stack), now_ms)).collect()
}

fn name(stack: &Stack) -> &str {
    stack.spec.as_ref().map_or("", |spec| &spec.name)
}

fn row(stack: &Stack, source: Option<&StackSource>, now_ms: i64) -> Row {
    let status = match (stack.removing, stack.waiting.len()) {
        (true, _) => "removing".to_owned(),
        (false, 0) if stack.id.is_empty() && source.is_some_and(|it| it.template.is_none()) => {
            "not deployed".to_owned()
        }
        (false, 0) => String::new(),
        (false, 1) => "1 service waits for others".to_owned(),
        (false, waiting) => format!("{waiting} services wait for others"),
    };
    let expiry = stack.expires_at.filter(|_| !stack.removing).map(|at| {
        format!("{} {}", if at > now_ms { "expires" } else { "expired" }, times::relative(at, now_ms))
    });
    let status: Vec<String> = [status]
        .into_iter()
        .chain(expiry)
        .chain(source.map(words::source_state))
        .filter(|part| !part.is_empty())
        .collect();
    let git = source.and_then(|source| source.git.as_ref());
    Row::from([
        ("ID", Value::from(quote::id(&stack.id, true))),
        ("Name", Value::from(name(stack))),
        ("Services", Value::from(stack.service_ids.len().to_string())),
        ("Networks", Value::from(stack.network_ids.len().to_string())),
        ("Secrets", Value::from(stack.secret_ids.len().to_string())),
        ("Configs", Value::from(stack.config_ids.len().to_string())),
        ("Status", Value::from(status.join(", "))),
        ("ExpiresAt", Value::from(stack.expires_at.map(times::go_text).unwrap_or_default())),
        ("Source", Value::from(git.map_or("", |git| &git.url))),
        ("Commit", Value::from(git.and_then(|git| git.runs.last()).map_or("", |run| &run.commit))),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::listing::{Format, render};
    use crate::parse::filters;
    use proto::wire::StackSpec;

    #[test]
    fn stacks_are_listed_by_name() {
        let stack = |name: &str, waiting: usize, removing| Stack {
            id: "s".repeat(25),
            spec: Some(StackSpec { name: name.into(), ..Default::default() }),
            service_ids: vec!["a".into(), "b".into()],
            secret_ids: vec!["k".into()],
            waiting: vec!["a".into(); waiting],
            removing,
            expires_at: (name != "mail").then_some(300_000),
            ..Default::default()
        };
        let all = vec![stack("shop", 1, false), stack("mail", 0, false), stack("old", 0, true)];
        let filters = filters::checked(&[], FILTERS, |_, _| {}).unwrap();
        let text =
            render(&LISTING, &Format::choose(&LISTING, None, false), rows(all, &[], &filters, 0)).unwrap();
        let expected = "\
NAME      SERVICES   NETWORKS   SECRETS   CONFIGS   STATUS
mail      2          0          1         0         \n\
old       2          0          1         0         removing
shop      2          0          1         0         1 service waits for others, expires in 5 minutes
";
        assert_eq!(text, expected);
    }
}
