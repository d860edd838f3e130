//! Options of `resolv.conf` that govern forwarding: timeouts and the transport.

use std::time::Duration;

use crate::etc_files;

/// The options with which queries are forwarded. Defaults and bounds are those of resolv.conf(5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForwardOptions {
    /// How long a client waits before it retries: `timeout:N`, 1 to 30 s.
    pub timeout: Duration,
    /// How often a client sends a query: `attempts:N`, 1 to 5.
    pub attempts: u32,
    /// Whether all queries are sent over TCP: `use-vc`.
    pub use_tcp: bool,
}

impl Default for ForwardOptions {
    fn default() -> Self {
        Self { timeout: Duration::from_secs(5), attempts: 2, use_tcp: false }
    }
}

impl ForwardOptions {
    /// Reads the options of a `resolv.conf`. The last valid value wins.
    pub fn of(resolv_conf: &str) -> Self {
        let mut options = Self::default();
        for option in etc_files::options(resolv_conf) {
            let (name, value) = option.split_once(':').unwrap_or((option, ""));
            match (name, value.parse::<u32>()) {
                ("timeout", Ok(seconds)) => {
                    options.timeout = Duration::from_secs(seconds.clamp(1, 30).into())
                }
                ("attempts", Ok(attempts)) => options.attempts = attempts.clamp(1, 5),
                ("use-vc", _) => options.use_tcp = true,
                _ => {}
            }
        }
        options
    }

    /// How long one server has to respond. A client accepts a late response until its last attempt ends. Containers can
    /// have their own options, so this covers at least the default two attempts.
    pub fn server_timeout(&self) -> Duration {
        self.timeout * self.attempts.max(2)
    }

    /// The delay after which the next server is queried too. All three are queried before the client retries.
    pub fn failover_delay(&self) -> Duration {
        self.timeout * 3 / 10
    }

    /// How long after the query a negative response waits for earlier servers; it ends before the client retries.
    pub fn negative_delay(&self) -> Duration {
        self.timeout * 4 / 5
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_server_has_as_long_as_it_has_for_the_node() {
        let seconds = |text| ForwardOptions::of(text).server_timeout().as_secs();
        assert_eq!(seconds("nameserver 192.0.2.1\n"), 10);
        assert_eq!(seconds("options timeout:1\noptions rotate timeout:8 attempts:3\n"), 24);
        assert_eq!(seconds("options timeout:99 attempts:99\n"), 150);
        assert_eq!(seconds("options timeout:x\n# options timeout:1\n"), 10);
        assert!(ForwardOptions::of("options edns0 use-vc\n").use_tcp);
    }

    proptest! {
        #[test]
        fn any_options_give_ordered_delays(text in "(options( (timeout|attempts|x):-?[0-9]{0,12}){0,3}\n){0,3}") {
            let options = ForwardOptions::of(&text);
            prop_assert!(Duration::ZERO < options.failover_delay());
            prop_assert!(options.failover_delay() * 2 < options.negative_delay());
            prop_assert!(options.negative_delay() < options.server_timeout());
        }
    }
}
