//! Line icons on a grid of 16 by 16. They accompany text, so screen readers skip them.

use maud::{Output, ToHtml, html};

#[derive(Debug, Clone, Copy)]
pub enum Icon {
    Back,
    Bell,
    Bricks,
    Certificate,
    Check,
    Clipboard,
    Clock,
    Copy,
    Cross,
    Cube,
    Dash,
    Disk,
    File,
    Globe,
    Grid,
    Layers,
    Lines,
    Lock,
    LogOut,
    Menu,
    Network,
    Package,
    Progress,
    Pulse,
    Search,
    Server,
    Terminal,
    User,
    Warning,
}

const CIRCLE: &str = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5";

impl ToHtml for Icon {
    fn append_html_to(&self, output: &mut Output) {
        let paths: &[&str] = match self {
            Self::Back => &["M10 4 6 8l4 4"],
            Self::Bell => &["M2.5 11.5h11L12 9V6a4 4 0 0 0-8 0v3zM6.5 14h3"],
            Self::Bricks => &["M2 8h12v5.5H2zM8 8v5.5M5 8V2.5h6V8"],
            Self::Certificate => {
                &["M8 1.5 13.5 3.5V8c0 3-2.5 5.5-5.5 6.5C5 13.5 2.5 11 2.5 8V3.5zM6 8l1.5 1.5 3-3"]
            }
            Self::Check => &[CIRCLE, "M5.5 8.2l1.8 1.8 3.2-3.7"],
            Self::Clipboard => &["M5.5 3H3v11.5h10V3h-2.5M5.5 1.5h5v3h-5zM6 8h4M6 11h4"],
            Self::Clock => &[CIRCLE, "M8 4.5V8l2.5 1.5"],
            Self::Copy => &["M6 6h8v8H6zM10 3.5V2H2v8h1.5"],
            Self::Cross => &[CIRCLE, "M6 6l4 4M10 6l-4 4"],
            Self::Cube => &["M8 1.5l6 3v7l-6 3-6-3v-7zM2 4.5l6 3 6-3M8 7.5v7"],
            Self::Dash => &[CIRCLE, "M5.5 8h5"],
            Self::Disk => &["M2.5 4c0-3 11-3 11 0s-11 3-11 0v8c0 3 11 3 11 0V4M2.5 8c0 3 11 3 11 0"],
            Self::File => &["M3 1.5h6l4 4v9H3zM9 1.5v4h4"],
            Self::Globe => &[CIRCLE, "M2 8h12M8 2c-3.5 3-3.5 9 0 12 3.5-3 3.5-9 0-12"],
            Self::Grid => &["M2 2h4.5v4.5H2zM9.5 2H14v4.5H9.5zM2 9.5h4.5V14H2zM9.5 9.5H14V14H9.5z"],
            Self::Layers => &["M8 2l6 3-6 3-6-3zM2 8.2l6 3 6-3M2 11.4l6 3 6-3"],
            Self::Lines => &["M2.5 4h11M2.5 8h7M2.5 12h9"],
            Self::Lock => &["M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2"],
            Self::LogOut => &["M6 2.5H2.5v11H6M6.5 8H14M11 5l3 3-3 3"],
            Self::Menu => &["M2 4h12M2 8h12M2 12h12"],
            Self::Network => &["M6 2h4v3.5H6zM2 10.5h4V14H2zM10 10.5h4V14h-4zM8 5.5V8M4 10.5V8h8v2.5"],
            Self::Package => &["M2 2.5h12V6H2zM3 6v7.5h10V6M6.5 9h3"],
            Self::Progress => &["M13.7 10A6 6 0 1 1 13.5 5.5M14 2v3.7h-3.7"],
            Self::Pulse => &["M1.5 8H4l2-5.5 4 11L12 8h2.5"],
            Self::Search => &["M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 1 0 0-9M10.5 10.5 14 14"],
            Self::Server => &["M2 2h12v5H2zM2 9h12v5H2zM4.5 4.5H5M4.5 11.5H5"],
            Self::Terminal => &["M2.5 4l4 4-4 4M8.5 12.5h5"],
            Self::User => &["M8 2a2.75 2.75 0 1 0 0 5.5A2.75 2.75 0 1 0 8 2M2.5 14c0-5.3 11-5.3 11 0"],
            Self::Warning => &["M8 2l6.5 11.5h-13zM8 6.5V9M8 11.3v.1"],
        };
        output.push(html! { svg.icon viewBox="0 0 16 16" aria-hidden="true" { path d=(paths.concat()) {} } });
    }
}
