//! The `hsts` options, which are a shorthand for the response header `Strict-Transport-Security` (RFC 6797).

use super::{RouteError, add_header, invalid};
use crate::parse::duration;
use compose::route_text::boolean;
use proto::wire::Route;

pub(super) const KEYS: [&str; 3] = ["hsts", "hsts-subdomains", "hsts-preload"];

/// The lifetime of a bare `hsts`, in seconds: one year, which the browsers' preload list requires.
const DEFAULT_MAX_AGE: u64 = 365 * 24 * 3600;

/// Adds the header that the options describe, if any.
pub(super) fn apply(options: &[(String, String)], route: &mut Route) -> Result<(), RouteError> {
    let value_of =
        |wanted: &str| options.iter().find(|(key, _)| key == wanted).map(|(_, value)| value.as_str());
    let mut header = match value_of("hsts").map(|value| (value, boolean(value))) {
        Some(("0", _)) => Some(0),
        None | Some((_, Some(false))) => None,
        Some((_, Some(true))) => Some(DEFAULT_MAX_AGE),
        Some((value, None)) => {
            Some(duration::parse_ms(value).map_err(|error| invalid("hsts", error))? / 1000)
        }
    }
    .map(|seconds| format!("strict-transport-security:max-age={seconds}"));
    for (key, directive) in [("hsts-subdomains", "; includeSubDomains"), ("hsts-preload", "; preload")] {
        if boolean(value_of(key).unwrap_or("false")).ok_or_else(|| invalid(key, "expected true or false"))? {
            header.as_mut().ok_or_else(|| invalid(key, "it needs hsts: add that"))?.push_str(directive);
        }
    }
    header.map_or(Ok(()), |header| add_header(&mut route.response_headers, "hsts", &header))
}

#[cfg(test)]
mod tests {
    use crate::parse::route::parse;

    #[test]
    fn the_options_make_up_one_header() {
        let header = |options: &str| {
            let route = parse(&format!("a.test:80,{options}")).map_err(|error| error.to_string())?;
            Ok::<_, String>(route.response_headers.into_values().collect::<String>())
        };
        assert_eq!(header("hsts").unwrap(), "max-age=31536000");
        assert_eq!(
            header("hsts-preload,hsts=2d,hsts-subdomains").unwrap(),
            "max-age=172800; includeSubDomains; preload"
        );
        assert_eq!(header("hsts=0").unwrap(), "max-age=0");
        assert_eq!(header("hsts=false").unwrap(), "");
        for options in ["hsts-preload", "hsts=soon", "hsts,response-header=Strict-Transport-Security:a"] {
            assert!(header(options).unwrap_err().starts_with("hsts"), "{options}");
        }
    }
}
