//! Tables, and lists that the URL filters (`q`) and pages (`page`).

use super::{Context, command, empty_state, icon::Icon, layout};
use maud::{Html, html};

const PAGE_ROWS: usize = 50;
/// The title of a column of buttons, which only screen readers get.
pub const ACTIONS: &str = "Actions";

/// A row with its key, which is unique on the page. The key keeps the focus on its object when rows move.
pub struct Row<const N: usize>(pub String, pub [Html; N]);

pub fn table<const N: usize>(columns: [&str; N], rows: impl Iterator<Item = Row<N>>) -> Html {
    render_table(&columns, rows.map(|Row(key, cells)| render_row(&columns, &key, &cells)).collect())
}

fn render_table(columns: &[&str], rows: Vec<Html>) -> Html {
    html! {
        div.card.table { table {
            thead { tr { @for title in columns { th scope="col" { span.unseen[*title == ACTIONS] { (title) } } } } }
            tbody { @for row in rows { (row) } }
        } }
    }
}

fn render_row(columns: &[&str], key: &str, cells: &[Html]) -> Html {
    html! {
        tr id={ "row-" (key) } {
            @for (title, cell) in columns.iter().zip(cells) { td data-label=(title) { div { (cell) } } }
        }
    }
}

/// The description of a page's main list.
pub struct List<'a, const N: usize> {
    /// In the plural.
    pub noun: &'a str,
    pub columns: [&'a str; N],
    /// A sentence and a command for the empty state.
    pub hint: (&'a str, &'a str),
}

impl<const N: usize> List<'_, N> {
    /// Renders one page of the items whose `keywords` match the filter.
    pub fn view<T>(
        &self,
        cx: &Context,
        items: &[T],
        keywords: impl Fn(&T) -> String,
        row: impl Fn(&T) -> Row<N>,
    ) -> Html {
        if items.is_empty() {
            let hint = html! { p { (self.hint.0) } (command(self.hint.1)) };
            return empty_state(layout::icon_of(&cx.page), &format!("No {}", self.noun), hint);
        }
        let filter = cx.params.filter();
        let matching: Vec<&T> =
            items.iter().filter(|item| filter.is_empty() || filter.matches(&keywords(item))).collect();
        let total = matching.len();
        // A list can shrink under an open page.
        let page = cx.params.get("page").parse().unwrap_or(1usize).min(total.div_ceil(PAGE_ROWS)).max(1);
        let rows = matching.into_iter().skip((page - 1) * PAGE_ROWS).take(PAGE_ROWS).map(row);
        frame(cx, self.noun, page, total, table(self.columns, rows))
    }
}

fn frame(cx: &Context, noun: &str, page: usize, total: usize, table: Html) -> Html {
    let url = |page: usize| cx.params.clone().with("page", page).url(&cx.page.url());
    let last_row = total.min(page * PAGE_ROWS);
    html! {
        div.toolbar {
            (filter_box(cx, noun))
            @if total > PAGE_ROWS {
                nav.buttons aria-label="Pages" {
                    span.muted { ((page - 1) * PAGE_ROWS + 1) "–" (last_row) " of " (total) }
                    a.button href=[(page > 1).then(|| url(page - 1))] { "Previous" }
                    a.button href=[(last_row < total).then(|| url(page + 1))] { "Next" }
                }
            } @else {
                span.muted { (total) " total" }
            }
        }
        @if total == 0 {
            (empty_state(Icon::Search, &format!("No matching {noun}"), html! { a.button href=(cx.page.url()) { "Clear filter" } }))
        } @else {
            (table)
        }
    }
}

pub fn filter_box(cx: &Context, noun: &str) -> Html {
    html! {
        div.filter role="search" {
            (Icon::Search)
            input #filter type="search" data-parameter="q" value=(cx.params.get("q")) aria-label="Filter"
                aria-keyshortcuts="/" placeholder={ "Filter " (noun) } autocomplete="off" hx-morph-skip;
            kbd aria-hidden="true" { "/" }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, text};
    use proto::wire::Level;

    fn numbers(count: u32, query: &str) -> Html {
        let list = List { noun: "numbers", columns: ["N"], hint: ("Add one:", "shoal add") };
        let items: Vec<u32> = (1..=count).collect();
        list.view(
            &context(Level::Viewer, query),
            &items,
            |n| format!("n{n}"),
            |n| Row(n.to_string(), [html! { (n) }]),
        )
    }

    #[test]
    fn the_url_selects_the_rows() {
        assert_eq!(text(numbers(52, "page=9")), "/ 51–52 of 52 Previous Next N 51 52");
        assert_eq!(text(numbers(52, "q=N5+2")), "/ 1 total N 52");
        assert!(numbers(52, "q=n").into_string().contains("services?page=2&amp;q=n"));
    }

    #[test]
    fn an_empty_list_offers_the_next_step() {
        assert_eq!(text(numbers(0, "")), "No numbers Add one: shoal add");
        assert_eq!(text(numbers(3, "q=x")), "/ 0 total No matching numbers Clear filter");
    }
}
