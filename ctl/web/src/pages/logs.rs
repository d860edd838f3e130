//! The log viewer and its search fields. The page's stream fills it.

use crate::{
    log_query::{LogQuery, LogTarget},
    ui::{self, Context, list::filter_box},
};
use maud::{Html, html};

pub fn view(cx: &Context) -> Html {
    let Some(target) = cx.page.log_target() else { return ui::nothing() };
    let is_requests = matches!(target, LogTarget::Requests(_));
    // Whole minutes keep the command from changing at each refresh.
    let query = LogQuery::parse(target.clone(), &cx.params, cx.now_ms - cx.now_ms % 60_000);
    html! {
        div #log-search .toolbar {
            (filter_box(cx, if is_requests { "requests" } else { "all lines" }))
            div.buttons {
                @if is_requests { (field(cx, "status", "Status", "5xx, 404")) }
                (field(cx, "since", "Since", "2h, or a UTC time"))
                (field(cx, "until", "Until", "now"))
            }
            div.buttons {
                label.checkbox { input #follow type="checkbox" checked hx-morph-skip; "Follow" }
                a.button href=(cx.params.url(&format!("{}.txt", cx.page.url()))) download={ (target.name()) ".log" } { "Download" }
            }
        }
        div #log-summary hx-morph-skip {}
        div #log .console role="log" aria-label="Log lines, with times in UTC" aria-live="off" tabindex="0" hx-morph-skip {}
        @if let Ok(query) = query { (ui::command(&query.command())) }
    }
}

fn field(cx: &Context, name: &str, title: &str, example: &str) -> Html {
    html! {
        label.parameter {
            (title)
            input id=(name) type="text" data-parameter=(name) value=(cx.params.get(name)) placeholder=(example)
                autocomplete="off" hx-morph-skip;
        }
    }
}
