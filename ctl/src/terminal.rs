//! The terminal that the program was started on, while a program in a container uses it or somebody types a secret.

use compose::text;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use std::io::{self, BufRead, Read};

/// Standard input without a terminal's help: each key is read as it is typed. The terminal is as before when this is dropped.
pub struct RawInput {
    before: Termios,
}

impl RawInput {
    /// Takes the help away.
    pub fn begin() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        Ok(Self { before })
    }
}

impl Drop for RawInput {
    fn drop(&mut self) {
        // If the terminal is gone, nobody looks at it.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

/// Columns and lines of the terminal; `None` if there is none.
pub fn size() -> Option<(u32, u32)> {
    let size = tcgetwinsize(io::stdout()).or_else(|_| tcgetwinsize(io::stdin())).ok()?;
    Some((size.ws_col.into(), size.ws_row.into()))
}

/// Reads a line from standard input, without echo on a terminal. It is decoded like a text file.
pub fn read_hidden() -> io::Result<String> {
    let _hidden = Hidden::begin();
    first_line(io::stdin().lock())
}

/// Reads all of standard input, and decodes it like a text file.
pub fn read_text() -> io::Result<String> {
    text::decode(&text::read_stream(io::stdin().lock())?)
}

fn first_line(input: impl BufRead) -> io::Result<String> {
    let (mut input, mut bytes) = (input.take(text::BYTES_MAX), Vec::new());
    input.read_until(b'\n', &mut bytes)?;
    // In UTF-16, that byte may be in the middle of a character. Other input need not end after its first line.
    if bytes.contains(&0) {
        input.read_to_end(&mut bytes)?;
    }
    Ok(text::decode(&bytes)?.lines().next().unwrap_or_default().trim_end_matches('\r').to_owned())
}

/// A terminal that does not show what is typed, until this is dropped.
struct Hidden(Termios);

impl Hidden {
    /// `None` if standard input is no terminal.
    fn begin() -> Option<Self> {
        let before = tcgetattr(io::stdin()).ok()?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Flush, &hidden).ok()?;
        Some(Self(before))
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        // A terminal that is gone needs it no more.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_in_the_encodings_that_windows_saves() {
        let utf16 =
            |unit: fn(u16) -> [u8; 2]| Vec::from_iter("\u{feff}key\r\n".encode_utf16().flat_map(unit));
        for bytes in [
            b"key".to_vec(),
            b"key\nmore".to_vec(),
            "\u{feff}key\r\n".into(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ] {
            assert_eq!(first_line(bytes.as_slice()).unwrap(), "key", "{bytes:?}");
        }
    }
}
