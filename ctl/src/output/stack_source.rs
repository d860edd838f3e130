//! The description of a stack's source.

use super::{quote::one_line, table, times};
use docker_core::{times::rfc3339, words};
use proto::{
    duration::go_text,
    wire::{PreviewTemplate, StackRun, StackSource},
};
use serde_json::{Value, json};

/// Returns the settings, the runs, and the output of the last run.
pub fn describe(source: &StackSource, now_ms: i64) -> String {
    let git = source.git.clone().unwrap_or_default();
    let kind = match (&source.git, source.has_text) {
        (Some(_), _) => git.url.as_str(),
        (None, true) if source.is_suspended => "a file from the dashboard, which was rolled back",
        (None, true) => "a file from the dashboard",
        (None, false) => "none: a client deploys the stack",
    };
    let preview = source.preview.clone().unwrap_or_default();
    let branches = source.template.as_ref().and_then(|it| it.options.as_ref()).map(|it| {
        format!("{}, each until {} after its last push", it.branches.join(", "), go_text(it.ttl_ms))
    });
    let facts = [
        ("Source", kind.to_owned()),
        ("State", words::source_state(source)),
        ("Error", git.fetch_error.clone()),
        ("Branches", branches.unwrap_or_default()),
        ("Preview of", preview.branch),
        ("Template", preview.template),
        ("Addresses", preview.addresses.join(" ")),
        ("Files", git.files.join(", ")),
        ("Profiles", git.profiles.join(", ")),
        ("Images of", git.images_from.clone()),
        ("User", git.user.clone()),
        ("Variables", source.variables.join(", ")),
        ("Env files", source.env_files.join(", ")),
        ("Webhook", git.webhook_url.clone()),
        ("Deploy key", git.deploy_key.clone()),
    ];
    let facts = facts.into_iter().chain(git.host_keys.iter().map(|key| ("Host key", key.clone())));
    let line = |(name, value): (&str, String)| format!("{:12}{}\n", format!("{name}:"), one_line(&value));
    let mut text: String = facts.filter(|(_, value)| !value.is_empty()).map(line).collect();
    if let Some(template) =
        source.template.as_ref().filter(|it| !it.previews.is_empty() || !it.waiting.is_empty())
    {
        text += &format!("\n{}", previews(template));
    }
    if let Some(last) = git.runs.last() {
        let rows: String = git.runs.iter().rev().map(|run| row(run, now_ms)).collect();
        text += &format!(
            "\n{}",
            table::align(&format!("RUN\tSTARTED\tTRIGGER\tCOMMIT\tOUTCOME\tRELEASE\tSUBJECT\n{rows}"))
        );
        let output = if last.output.is_empty() { &last.error } else { &last.output };
        if !output.is_empty() {
            text += &format!("\nOutput of run {}:\n{}\n", last.number, output.trim_end());
        }
    }
    text
}

/// Describes the result of listing a template's branches.
pub fn listed(stack: &str, template: &PreviewTemplate) -> String {
    let count = template.previews.len() + template.waiting.len();
    format!("Branches to preview: {count}. For their stacks and URLs, run 'shoal stack source {stack}'")
}

fn previews(template: &PreviewTemplate) -> String {
    let row = |source: &StackSource| {
        let preview = source.preview.clone().unwrap_or_default();
        let (branch, state) = (one_line(&preview.branch), words::source_state(source));
        format!("{branch}\t{}\t{state}\t{}\n", source.stack, preview.addresses.join(" "))
    };
    let waiting = template.waiting.iter().map(|branch| format!("{}\t\twaiting\t\n", one_line(branch)));
    let rows: String = template.previews.iter().map(row).chain(waiting).collect();
    table::align(&format!("BRANCH\tSTACK\tSTATE\tADDRESSES\n{rows}"))
}

fn row(run: &StackRun, now_ms: i64) -> String {
    let cells = [
        run.number.to_string(),
        times::ago(run.started_at, now_ms),
        words::run_trigger(run.trigger()).to_owned(),
        words::short_commit(&run.commit),
        words::run(run).to_owned(),
        if run.release > 0 { run.release.to_string() } else { String::new() },
        one_line(&run.subject),
    ];
    cells.join("\t") + "\n"
}

/// Returns the document of `--format json`.
pub fn json(source: &StackSource) -> Value {
    let run = |run: &StackRun| {
        json!({
            "Number": run.number,
            "State": words::run(run),
            "Trigger": words::run_trigger(run.trigger()),
            "Commit": run.commit,
            "Subject": run.subject,
            "StartedAt": rfc3339(run.started_at),
            "EndedAt": (run.ended_at > 0).then(|| rfc3339(run.ended_at)),
            "Release": (run.release > 0).then_some(run.release),
            "Error": run.error,
            "Output": run.output,
        })
    };
    let git = source.git.as_ref().map(|git| {
        json!({
            "URL": git.url,
            "Files": git.files,
            "Profiles": git.profiles,
            "ImagesFrom": git.images_from,
            "User": git.user,
            "DeployKey": git.deploy_key,
            "HostKeys": git.host_keys,
            "Webhook": git.webhook_url,
            "FetchError": git.fetch_error,
            "RolledBack": git.is_rejected,
            "Runs": Vec::from_iter(git.runs.iter().map(run)),
        })
    });
    let template = source.template.as_ref().map(|template| {
        let options = template.options.clone().unwrap_or_default();
        json!({
            "Branches": options.branches,
            "MaxPreviews": options.max,
            "TTL": go_text(options.ttl_ms),
            "Previews": Vec::from_iter(template.previews.iter().map(json)),
            "Waiting": template.waiting,
        })
    });
    let preview = source
        .preview
        .as_ref()
        .map(|it| json!({"Template": it.template, "Branch": it.branch, "Addresses": it.addresses}));
    json!({
        "Stack": source.stack,
        "Variables": source.variables,
        "EnvFiles": source.env_files,
        "HasFile": source.has_text,
        "Suspended": source.is_suspended,
        "Git": git,
        "Template": template,
        "Preview": preview,
    })
}
