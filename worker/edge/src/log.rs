//! The proxy's log: lines on stderr, which its container's log driver collects and timestamps.

use crate::shared::now;
use std::{
    fmt,
    io::{self, Write},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

/// The least time between the lines of one [`Throttle`].
const THROTTLE_SECONDS: u64 = 10;

/// Writes a line. Control characters are escaped.
pub(crate) fn log(message: fmt::Arguments<'_>) {
    let mut line = String::new();
    for character in message.to_string().chars() {
        if character.is_control() {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line.push('\n');
    // A broken log must not stop the proxy, and there is nowhere else to report it.
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Limits the rate of a message that every connection or request could repeat.
#[derive(Default)]
pub(crate) struct Throttle {
    next_second: AtomicU64,
}

impl Throttle {
    /// Writes a line, unless one was written recently.
    pub fn log(&self, message: fmt::Arguments<'_>) {
        let (second, next) = (now().as_secs(), self.next_second.load(Relaxed));
        if second >= next
            && self.next_second.compare_exchange(next, second + THROTTLE_SECONDS, Relaxed, Relaxed).is_ok()
        {
            log(message);
        }
    }
}
