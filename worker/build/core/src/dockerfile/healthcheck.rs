//! The `HEALTHCHECK` instruction.

use super::{
    ast::{CommandLine, Healthcheck, Word},
    flags::Flags,
    instructions::Parser,
    words::split_first,
};
use crate::diagnostic::quote;
use proto::duration::parse_go_nanos;

const DURATIONS: [(&str, &str); 4] = [
    ("--interval", "Interval"),
    ("--timeout", "Timeout"),
    ("--start-period", "StartPeriod"),
    ("--start-interval", "StartInterval"),
];

impl<'a> Parser<'a> {
    pub(super) fn healthcheck(&mut self, flags: &Flags, arguments: &'a str) -> Option<Healthcheck> {
        let durations = DURATIONS.map(|(flag, field)| (field, self.duration(flags, flag).unwrap_or(0)));
        let retries = self.retries(flags).unwrap_or(0);
        let (kind, rest) = split_first(arguments);
        let test = match kind.to_ascii_uppercase().as_str() {
            "NONE" if rest.is_empty() => {
                let durations = durations.map(|(field, _)| (field, 0));
                return Some(Healthcheck { test: vec!["NONE".into()], durations, retries: 0 });
            }
            "NONE" => return self.fail(rest, "HEALTHCHECK NONE takes no arguments: remove them"),
            "CMD" => match self.command_line(rest)? {
                CommandLine::Exec(args) if !args.is_empty() => [vec!["CMD".to_owned()], args].concat(),
                CommandLine::Shell(command) if !command.is_empty() => vec!["CMD-SHELL".into(), command],
                _ => return self.fail(kind, "HEALTHCHECK CMD has no command: add one"),
            },
            _ => {
                return self.fail(kind, format!("unknown HEALTHCHECK type {}: use CMD or NONE", quote(kind)));
            }
        };
        Some(Healthcheck { test, durations, retries })
    }

    fn duration(&mut self, flags: &Flags, flag: &str) -> Option<u64> {
        let Word { text, position } = flags.value(flag)?;
        let nanoseconds = parse_go_nanos(&text).filter(|&value| value == 0 || value >= 1_000_000);
        if nanoseconds.is_none() {
            let next = "use 1ms or more, such as 30s or 1m30s";
            self.errors.add(position, format!("invalid duration {} for `{flag}`: {next}", quote(&text)));
        }
        nanoseconds
    }

    fn retries(&mut self, flags: &Flags) -> Option<u32> {
        let Word { text, position } = flags.value("--retries")?;
        let retries = text.parse::<i32>().ok().and_then(|retries| u32::try_from(retries).ok());
        if retries.is_none() {
            self.errors
                .add(position, format!("invalid value {} for `--retries`: use 0 or more", quote(&text)));
        }
        retries
    }
}
