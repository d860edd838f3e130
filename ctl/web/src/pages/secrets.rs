//! The lists of secrets and configs. Their contents are never requested.

use crate::{
    actions::{Action, Kind},
    api::Api,
    objects::stack_of,
    ui::{
        self, Context,
        list::{ACTIONS, List, Row},
    },
};
use maud::{Html, html};
use proto::wire::{ListPayloadsRequest, Payload, PayloadKind};
use tonic::Status;

const SECRETS: List<6> = List {
    noun: "secrets",
    columns: ["Name", "Stack", "Used by", "Version", "Updated", ACTIONS],
    hint: ("Create one from a file:", "shoal secret create db_password password.txt"),
};
const CONFIGS: List<6> =
    List { noun: "configs", hint: (SECRETS.hint.0, "shoal config create site site.conf"), ..SECRETS };

pub async fn load(api: &Api, cx: &Context, kind: PayloadKind) -> Result<Html, Status> {
    let mut all =
        api.list_payloads(ListPayloadsRequest { kind: kind.into(), with_content: false }).await?.payloads;
    all.sort_by(|a, b| name(a).cmp(name(b)));
    let (list, remove, description) = match kind {
        PayloadKind::Config => (CONFIGS, Kind::RemoveConfig, "Configuration files for services."),
        _ => {
            (SECRETS, Kind::RemoveSecret, "Passwords and keys for services. Their contents are never shown.")
        }
    };
    Ok(html! {
        (cx.heading(description, ui::nothing()))
        (list.view(cx, &all, |it| format!("{} {}", name(it), it.services.join(" ")), |it| row(cx, it, remove)))
    })
}

fn name(payload: &Payload) -> &str {
    payload.spec.as_ref().map_or(&payload.id, |spec| &spec.name)
}

fn row(cx: &Context, payload: &Payload, remove: Kind) -> Row<6> {
    let stack = payload.spec.as_ref().map_or("", |spec| stack_of(&spec.labels));
    let cells = [
        ui::text(name(payload)),
        ui::stack_link(stack),
        ui::service_links(&payload.services),
        ui::text(payload.edition),
        cx.time(payload.updated_at),
        Action::new(remove, name(payload))
            .button_if(payload.services.is_empty() && cx.caller.may_change(stack)),
    ];
    Row(payload.id.clone(), cells)
}
