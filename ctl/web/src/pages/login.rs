//! The login page.

use crate::{
    http::assets,
    ui::{self, layout},
};
use maud::{Html, html};

pub struct Login<'a> {
    /// The hostname of a hosted dashboard.
    pub host: Option<&'a str>,
    /// The code of a login link; empty without one.
    pub code: &'a str,
    /// The relative URL to open afterwards.
    pub next: &'a str,
    pub error: Option<&'a str>,
}

impl Login<'_> {
    pub fn view(&self) -> Html {
        let content = html! {
            @if let Some(error) = self.error { (ui::alert(error)) }
            // A hosted link waits for a click: mail scanners run scripts, and any user can send a link to another.
            form #login method="post" action="/login" data-hosted[self.host.is_some()] {
                input type="hidden" name="next" value=(self.next);
                @if !self.code.is_empty() {
                    input type="hidden" name="code" value=(self.code);
                    p.muted { "This link works once, and logs you in as the user who created it." }
                    button.button.primary autofocus { "Log in" }
                } @else if self.host.is_some() {
                    label.field {
                        "Token"
                        input type="password" name="token" autocomplete="current-password" required autofocus;
                    }
                    button.button.primary { "Log in" }
                    p.muted { "Or get a login link with your CLI context:" }
                    (ui::command("shoal dashboard --link"))
                } @else {
                    p.muted { "Open the newest link that this command has printed:" }
                    (ui::command("shoal dashboard"))
                }
            }
            script type="module" src=(assets::url("login.js")) {}
        };
        layout::standalone("Log in", content)
    }
}
