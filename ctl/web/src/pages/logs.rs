//! The log viewer, which the page's stream fills.

use crate::ui::{self, Context, format::shell_word, list::filter_box};
use maud::{Markup, html};

pub fn view(cx: &Context, target: &str) -> Markup {
    html! {
        div.toolbar {
            (filter_box(cx, "lines"))
            div.buttons {
                label.checkbox { input #follow type="checkbox" checked hx-morph-skip; "Follow" }
                a.button href=(cx.params.url(&format!("{}.txt", cx.page.url()))) download={ (target) ".log" } { "Download" }
            }
        }
        div #log .console role="log" aria-label="Log lines, with times in UTC" aria-live="off" tabindex="0" hx-morph-skip {}
        (ui::command(&format!("shoal service logs --follow {}", shell_word(target))))
    }
}
