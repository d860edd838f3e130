//! Keeps a visitor on one version while a service has tasks of several, because a page names the files of its own version.

/// The cookie that pins a visitor to the version that served its page.
pub const COOKIE: &str = "shoal-version";

/// The requests in flight by which a pinned task may exceed twice the load of the balancer's own choice.
const LOAD_MARGIN: u32 = 16;

/// What a response's headers allow shared caches to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// They must not store it.
    Forbidden,
    /// It is unspecified, so the proxy may forbid it.
    Unspecified,
    /// The application wants it stored, so it gets no cookie.
    Wanted,
}

impl Sharing {
    /// Reads the value of `Cache-Control`.
    pub fn of(cache_control: &str, has_expires: bool) -> Self {
        let directives = cache_control.to_ascii_lowercase();
        let any = |test: fn(&str) -> bool| directives.split(',').map(str::trim).any(test);
        if any(|it| matches!(it, "private" | "no-store")) {
            Self::Forbidden
        } else if any(|it| {
            it == "public" || it.starts_with("s-maxage=") || it.starts_with("max-age=") && it != "max-age=0"
        }) || has_expires && !any(|it| matches!(it, "no-cache" | "max-age=0"))
        {
            Self::Wanted
        } else {
            Self::Unspecified
        }
    }
}

/// Returns whether a `Content-Type` is that of a page.
pub fn is_page(content_type: &str) -> bool {
    content_type.split(';').next().is_some_and(|it| it.trim().eq_ignore_ascii_case("text/html"))
}

/// Returns whether a path names a file, which another version may have. An API's 404 is a result, and is not retried.
pub fn is_file(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.contains('.'))
}

/// Returns whether a pinned request goes to its version. Otherwise the last old task of a rolling update would get most visitors.
pub fn honors_pin(pinned_load: u32, free_load: u32) -> bool {
    pinned_load <= free_load.saturating_mul(2).saturating_add(LOAD_MARGIN)
}

#[cfg(test)]
mod tests {
    use super::{Sharing::*, *};

    #[test]
    fn a_response_that_a_shared_cache_should_store_is_recognized() {
        for (cache_control, has_expires, expected) in [
            ("", false, Unspecified),
            ("no-cache", true, Unspecified),
            ("max-age=0, Private, must-revalidate", false, Forbidden),
            ("no-store", true, Forbidden),
            ("private=set-cookie, max-age=60", false, Wanted),
            ("max-age=0, s-maxage=60", false, Wanted),
            ("public", false, Wanted),
            ("", true, Wanted),
        ] {
            assert_eq!(Sharing::of(cache_control, has_expires), expected, "{cache_control}");
        }
    }

    #[test]
    fn a_pin_gives_way_to_an_overload() {
        assert_eq!(
            [(16, 0), (17, 0), (200, 100)].map(|(pinned, free)| honors_pin(pinned, free)),
            [true, false, true]
        );
    }
}
