//! The argument of `--chmod`: an octal mode, or symbolic clauses as in chmod(1), with a umask of 0.

use crate::tree_path::display;

/// The longest argument, in bytes. Every clause is applied to every file.
const MAX_BYTES: usize = 256;
const EXECUTE: u32 = 0o111;
const STICKY: u32 = 0o1000;

/// A change to permission bits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chmod(Vec<Action>);

/// An operator and its permissions, such as `+rw`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Action {
    /// `+`, `-` or `=`.
    operator: u8,
    /// The bits that may change.
    affected: u32,
    bits: u32,
    /// `X`: execute permission for directories and for files that already have any.
    is_searchable: bool,
    /// The bits of the classes whose current permissions are copied, as in `g=u`.
    copied: u32,
}

impl Chmod {
    /// Parses a mode. The error is a complete message.
    pub fn parse(mode: &str) -> Result<Self, String> {
        let actions = match mode.as_bytes() {
            bytes if bytes.len() > MAX_BYTES => None,
            [b'0'..=b'9', ..] => u32::from_str_radix(mode, 8)
                .ok()
                .filter(|bits| *bits <= 0o7777)
                .map(|bits| vec![Action { operator: b'=', affected: 0o7777, bits, ..Action::default() }]),
            _ => {
                mode.split(',').map(parse_clause).collect::<Option<Vec<_>>>().map(|clauses| clauses.concat())
            }
        };
        actions.map(Self).ok_or_else(|| {
            format!(
                "invalid --chmod `{}`: use an octal mode up to 7777, or a symbolic one such as u=rwX,go=rX",
                display(mode.as_bytes())
            )
        })
    }

    /// Returns the changed permission bits of a file or directory.
    pub fn apply(&self, mode: u32, is_directory: bool) -> u32 {
        let is_executable = is_directory || mode & EXECUTE != 0;
        self.0.iter().fold(mode, |mode, action| {
            let copied = mode & action.copied;
            let mut bits = action.bits | (((copied >> 6 | copied >> 3 | copied) & 0o7) * EXECUTE);
            if action.is_searchable && is_executable {
                bits |= EXECUTE;
            }
            bits &= action.affected;
            match action.operator {
                b'+' => mode | bits,
                b'-' => mode & !bits,
                _ => (mode & !action.affected) | bits,
            }
        })
    }
}

/// Returns the bits of `u`, `g` or `o`.
fn class(letter: u8) -> Option<u32> {
    match letter {
        b'u' => Some(0o4700),
        b'g' => Some(0o2070),
        b'o' => Some(0o0007),
        _ => None,
    }
}

fn parse_clause(clause: &str) -> Option<Vec<Action>> {
    let (classes, operations) = clause.split_at(clause.find(['+', '-', '='])?);
    let mut affected = 0;
    for letter in classes.bytes() {
        affected |= if letter == b'a' { 0o6777 } else { class(letter)? };
    }
    if classes.is_empty() {
        affected = 0o6777;
    }
    let mut actions = Vec::new();
    for letter in operations.bytes() {
        if matches!(letter, b'+' | b'-' | b'=') {
            actions.push(Action { operator: letter, affected, ..Action::default() });
            continue;
        }
        let action = actions.last_mut()?;
        match letter {
            b'r' => action.bits |= 0o444,
            b'w' => action.bits |= 0o222,
            b'x' => action.bits |= EXECUTE,
            b'X' => action.is_searchable = true,
            b's' => action.bits |= 0o6000,
            b't' => (action.bits, action.affected) = (action.bits | STICKY, action.affected | STICKY),
            _ => action.copied |= class(letter)? & 0o777,
        }
    }
    Some(actions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn modes_apply_as_in_chmod() {
        for (mode, before, is_directory, after) in [
            ("644", 0o4755, false, 0o644),
            ("04755", 0o600, false, 0o4755),
            ("+x", 0o644, false, 0o755),
            ("go-w,u+s", 0o666, false, 0o4644),
            ("u=rwX,go=rX", 0o600, false, 0o644),
            ("u=rwX,go=rX", 0o700, false, 0o755),
            ("u=rwX,go=rX", 0o600, true, 0o755),
            ("g=u", 0o2704, false, 0o774),
            ("u=rwx,go=u-w", 0, false, 0o755),
            ("go=", 0o755, false, 0o700),
            ("a+rwxt", 0, true, 0o1777),
        ] {
            assert_eq!(Chmod::parse(mode).unwrap().apply(before, is_directory), after, "{mode}");
        }
    }

    #[test]
    fn malformed_modes_are_rejected() {
        for mode in ["", "8", "64a", "10000", "0o644", "-644", "u", "rwx", "u+q", "u+x,", "é+x"] {
            assert!(Chmod::parse(mode).unwrap_err().contains("invalid --chmod"), "{mode}");
        }
    }

    proptest! {
        #![proptest_config(crate::ignore::tests::seeded())]

        #[test]
        fn any_mode_is_survived(mode in "[ugoa]{0,2}[-+=0-8][-+=,ugoarwxXst0-8é]{0,5}", before in 0..=0o7777u32) {
            prop_assert!(Chmod::parse(&mode).ok().is_none_or(|chmod| chmod.apply(before, false) <= 0o7777));
        }
    }
}
