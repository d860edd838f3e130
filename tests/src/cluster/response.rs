//! HTTP/1.1 responses, as the tests' clients read them.

use anyhow::{Context, Result, ensure};
use std::io::BufRead;

/// A response.
#[derive(Debug)]
pub struct Response {
    /// The protocol of the status line, such as `HTTP/1.1`.
    pub protocol: String,
    /// The status code.
    pub status: u16,
    /// The headers, with lowercase names.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: String,
}

impl Response {
    /// Reads a response whose body has a length or is chunked.
    pub fn read(reader: &mut impl BufRead) -> Result<Self> {
        let mut response = Self::read_head(reader)?;
        if let Some(length) = response.header("content-length") {
            let length = length.parse()?;
            response.body = read_body(reader, length)?;
            return Ok(response);
        }
        ensure!(
            response.header("transfer-encoding") == Some("chunked"),
            "the body has no length: {response:?}"
        );
        while let Some(chunk) = Self::read_chunk(reader)? {
            response.body += &chunk;
        }
        Ok(response)
    }

    /// Reads the status line and the headers, and leaves the body unread.
    pub fn read_head(reader: &mut impl BufRead) -> Result<Self> {
        let first = read_line(reader).context("cannot read the status line")?;
        let mut words = first.split(' ');
        let (protocol, status) =
            words.next().zip(words.next()).with_context(|| format!("no status: {first}"))?;
        let mut headers = Vec::new();
        loop {
            let line = read_line(reader).context("cannot read a header")?;
            if line.is_empty() {
                break;
            }
            let (name, value) = line.split_once(':').with_context(|| format!("malformed header: {line}"))?;
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        Ok(Self { protocol: protocol.to_owned(), status: status.parse()?, headers, body: String::new() })
    }

    /// Reads one chunk of a chunked body; `None` at its end.
    pub fn read_chunk(reader: &mut impl BufRead) -> Result<Option<String>> {
        let length = read_line(reader).context("cannot read the length of a chunk")?;
        let chunk = read_body(reader, usize::from_str_radix(&length, 16)?)?;
        read_line(reader).context("cannot read the end of a chunk")?;
        Ok((!chunk.is_empty()).then_some(chunk))
    }

    /// Returns the first value of a header, by its lowercase name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

fn read_line(reader: &mut impl BufRead) -> Result<String> {
    let mut line = String::new();
    ensure!(reader.read_line(&mut line)? > 0, "the connection was closed");
    Ok(line.trim_end().to_owned())
}

fn read_body(reader: &mut impl BufRead, length: usize) -> Result<String> {
    let mut body = vec![0; length];
    reader.read_exact(&mut body).context("cannot read the body")?;
    Ok(String::from_utf8_lossy(&body).into_owned())
}
