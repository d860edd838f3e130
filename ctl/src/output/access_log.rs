//! The lines of `route logs`.

use super::quote;
use proto::model::access_log::Record;

/// The format of a request's line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Time, client, status, method, URL, duration, size, and the task or the proxy's error
    Text,
    /// One JSON object with all fields
    Json,
    /// Apache's combined log format, for log analyzers
    Combined,
}

/// Formats a stored line, with control characters escaped. Returns `None` if it is not a request.
pub fn line(stored: &[u8], format: Format) -> Option<String> {
    let record = Record::parse(stored)?;
    let line = match format {
        Format::Text => text(&record),
        // DEL is the only control character that JSON leaves raw and whose `quote` escape is not valid JSON.
        Format::Json => String::from_utf8_lossy(stored).trim_end().replace('\x7f', "\\u007f"),
        Format::Combined => combined(&record),
    };
    Some(quote::escaped(&line) + "\n")
}

fn text(record: &Record<'_>) -> String {
    let Record { time, status, method, host, path, duration_ms, bytes, .. } = record;
    let (client, service) = (client(record), or_dash(&record.service));
    let source = match record.task {
        _ if !record.error.is_empty() => format!(" (proxy: {})", record.error),
        Some(task) => format!(".{}", quote::id(&task.to_string(), true)),
        None => String::new(),
    };
    format!("{time:.3} {client} {status} {method} {host}{path} {duration_ms}ms {bytes}B {service}{source}")
}

fn combined(record: &Record<'_>) -> String {
    let Record { time, status, method, path, protocol, bytes, .. } = record;
    let (client, time) = (client(record), time.strftime("%d/%b/%Y:%H:%M:%S +0000"));
    let request = quote::go_quoted(&format!("{method} {path} {protocol}"));
    let user_agent = quote::go_quoted(or_dash(&record.user_agent));
    format!("{client} - - [{time}] {request} {status} {bytes} \"-\" {user_agent}")
}

fn client(record: &Record<'_>) -> String {
    record.client.map_or_else(|| "-".to_owned(), |address| address.to_string())
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(path: &str) -> Vec<u8> {
        let record = serde_json::json!({
            "v": 1, "time": "2026-01-02T03:04:05.6781Z", "client": "192.0.2.7", "host": "shop.test", "method": "GET",
            "path": path, "protocol": "HTTP/2.0", "status": 503, "bytes": 54, "duration_ms": 12,
            "user_agent": "a\"b", "service": "web", "error": "no task",
        });
        record.to_string().into_bytes()
    }

    #[test]
    fn a_request_is_one_line() {
        assert_eq!(
            line(&stored("/cart"), Format::Text).unwrap(),
            "2026-01-02T03:04:05.678Z 192.0.2.7 503 GET shop.test/cart 12ms 54B web (proxy: no task)\n"
        );
        assert_eq!(
            line(&stored("/cart"), Format::Combined).unwrap().trim_end(),
            r#"192.0.2.7 - - [02/Jan/2026:03:04:05 +0000] "GET /cart HTTP/2.0" 503 54 "-" "a\"b""#
        );
    }

    #[test]
    fn control_characters_are_escaped_in_every_format() {
        let stored = stored("/\x1b[2J\n\x7f\u{9b}");
        let lines =
            [Format::Json, Format::Text, Format::Combined].map(|format| line(&stored, format).unwrap());
        assert!(lines.iter().all(|line| !line.trim_end().contains(char::is_control)), "{lines:?}");
        assert_eq!(Record::parse(lines[0].as_bytes()), Record::parse(&stored));
    }
}
