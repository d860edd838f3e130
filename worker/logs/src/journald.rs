//! Entries for systemd's journal: fields with names, in its native protocol.
//!
//! See <https://systemd.io/JOURNAL_NATIVE_PROTOCOL>.

use crate::{
    LoggedContainer,
    message::{Message, severity},
};

/// Writes a container's lines for the journal.
#[derive(Debug, Clone)]
pub(crate) struct Journal {
    /// What all of them have.
    common: Vec<u8>,
}

impl Journal {
    pub fn new(container: &LoggedContainer) -> Self {
        let mut common = Vec::new();
        let short_id = container.short_id();
        for (name, value) in [
            ("CONTAINER_ID", &short_id),
            ("CONTAINER_ID_FULL", &container.id),
            ("CONTAINER_NAME", &container.name),
            ("CONTAINER_TAG", &container.tag),
            ("IMAGE_NAME", &container.image_name),
            ("SYSLOG_IDENTIFIER", &container.tag),
        ] {
            field(&mut common, name, value.as_bytes());
        }
        for (name, value) in &container.attributes {
            field(&mut common, &field_name(name), value.as_bytes());
        }
        Self { common }
    }

    /// Encodes one line, or one part of a line.
    pub fn message(&self, Message { entry, part }: &Message) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.common.len() + entry.line().len() + 100);
        field(&mut message, "MESSAGE", entry.line());
        field(&mut message, "PRIORITY", severity(entry).to_string().as_bytes());
        field(&mut message, "SYSLOG_TIMESTAMP", entry.time.to_string().as_bytes());
        if let Some(part) = part {
            field(&mut message, "CONTAINER_PARTIAL_ID", part.id.as_bytes());
            field(&mut message, "CONTAINER_PARTIAL_ORDINAL", part.ordinal.to_string().as_bytes());
            field(&mut message, "CONTAINER_PARTIAL_LAST", part.is_last.to_string().as_bytes());
            if !part.is_last {
                field(&mut message, "CONTAINER_PARTIAL_MESSAGE", b"true");
            }
        }
        message.extend_from_slice(&self.common);
        message
    }
}

/// A value with line feeds has its length before it.
fn field(message: &mut Vec<u8>, name: &str, value: &[u8]) {
    if name.is_empty() {
        return;
    }
    message.extend_from_slice(name.as_bytes());
    if value.contains(&b'\n') {
        message.push(b'\n');
        message.extend_from_slice(&(value.len() as u64).to_le_bytes());
    } else {
        message.push(b'=');
    }
    message.extend_from_slice(value);
    message.push(b'\n');
}

/// What the journal takes for a name: upper-case letters, digits and underscores, at most 64, none of the latter at the
/// beginning.
fn field_name(name: &str) -> String {
    let allowed = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
    name.chars().map(allowed).skip_while(|c| *c == '_' || c.is_ascii_digit()).take(64).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{container, second_part, whole};
    use proptest::prelude::*;
    use worker_runtime::logs::Stream;

    #[test]
    fn an_entry_has_the_fields_that_dockers_have() {
        let mut container = container();
        container.attributes.insert("com.two-lines".into(), "a\nb".into());
        let message = Journal::new(&container).message(&whole(Stream::Stderr, "oh no\n"));
        let expected = b"MESSAGE=oh no\nPRIORITY=3\nSYSLOG_TIMESTAMP=2024-05-06T07:08:09.123456789Z\n\
            CONTAINER_ID=0123456789ab\nCONTAINER_ID_FULL=0123456789abcdef\nCONTAINER_NAME=web.1\nCONTAINER_TAG=0123456789ab\n\
            IMAGE_NAME=nginx:1\nSYSLOG_IDENTIFIER=0123456789ab\nCOM_TWO_LINES\n\x03\0\0\0\0\0\0\0a\nb\nTIER=front\n";
        assert_eq!(message.escape_ascii().to_string(), expected.escape_ascii().to_string());
    }

    #[test]
    fn every_part_of_a_line_has_dockers_fields() {
        let partial = |is_last| -> Vec<String> {
            let fields = read(&Journal::new(&container()).message(&second_part(is_last)));
            let shown = |(name, value): &(String, Vec<u8>)| {
                Some(format!("{}={}", name.strip_prefix("CONTAINER_PARTIAL_")?, value.escape_ascii()))
            };
            fields.iter().filter_map(shown).collect()
        };
        assert_eq!(partial(false), ["ID=ab", "ORDINAL=2", "LAST=false", "MESSAGE=true"]);
        assert_eq!(partial(true), ["ID=ab", "ORDINAL=2", "LAST=true"]);
    }

    /// Reads a message as the protocol describes it.
    fn read(mut message: &[u8]) -> Vec<(String, Vec<u8>)> {
        let mut fields = Vec::new();
        while let Some(end) = message.iter().position(|&byte| byte == b'=' || byte == b'\n') {
            let name = String::from_utf8(message[..end].to_vec()).unwrap();
            let (value, rest) = if message[end] == b'=' {
                let rest = &message[end + 1..];
                rest.split_at(rest.iter().position(|&byte| byte == b'\n').unwrap())
            } else {
                let (length, rest) = message[end + 1..].split_at(8);
                rest.split_at(u64::from_le_bytes(length.try_into().unwrap()) as usize)
            };
            fields.push((name, value.to_vec()));
            message = rest.strip_prefix(b"\n").unwrap();
        }
        fields
    }

    proptest! {
        #[test]
        fn whatever_a_field_holds_is_found_again(name in "(?s).{0,80}", value in "(?s).{0,80}") {
            let mut container = container();
            container.attributes = [(name, value.clone())].into();
            let fields = read(&Journal::new(&container).message(&whole(Stream::Stdout, "a=b\n")));
            prop_assert_eq!(&fields[0], &("MESSAGE".to_owned(), b"a=b".to_vec()));
            for (name, found) in &fields[9..] {
                prop_assert!(name.len() <= 64 && !name.starts_with('_'));
                prop_assert_eq!(found, value.as_bytes());
            }
        }
    }
}
