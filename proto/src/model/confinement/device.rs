//! Devices of a node that a container may use.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// Where devices are, on nodes and in containers.
const FOLDER: &str = "/dev/";
/// The longest path in bytes.
const PATH_MAX: usize = 4095;

/// The highest numbers that the kernel gives to drivers, and these to their devices.
const MAJOR_MAX: u32 = (1 << 12) - 1;
const MINOR_MAX: u32 = (1 << 20) - 1;

/// What may be done with a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceAccess {
    /// Reading.
    pub read: bool,
    /// Writing.
    pub write: bool,
    /// Making files for it.
    pub make: bool,
}

impl DeviceAccess {
    /// All of it.
    pub const ALL: Self = Self { read: true, write: true, make: true };
}

/// A device of the node that a container finds, or all that are in a folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceMapping {
    /// Its path on the node.
    pub host: String,
    /// Its path in the container, below `/dev`.
    pub target: String,
    /// What the container may do with it.
    pub access: DeviceAccess,
}

/// What kind of device a rule is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeviceKind {
    /// All devices there are.
    Any,
    /// Those read byte by byte.
    Character,
    /// Disks.
    Block,
}

/// Devices that a container may use, by their numbers in the kernel; `None` stands for all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceRule {
    /// Their kind.
    pub kind: DeviceKind,
    /// The number of their driver.
    pub major: Option<u32>,
    /// The driver's own number.
    pub minor: Option<u32>,
    /// What may be done with them.
    pub access: DeviceAccess,
}

/// Says why a text stands for no device.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeviceError {
    /// It has another form.
    #[error(
        "`{0}` is not a device: expected HOST[:CONTAINER[:rwm]], such as /dev/ttyUSB0 or /dev/sda:/dev/xvda:r"
    )]
    Form(String),
    /// It is no path.
    #[error("`{0}` is a CDI device and takes no paths: use only KIND=NAME, such as nvidia.com/gpu=0")]
    Cdi(String),
    /// Other folders may be the image's or a mount.
    #[error("`{0}` must be a path below /dev in the container, without `..`")]
    Target(String),
    /// The rule has another form.
    #[error(
        "`{0}` is not a rule: expected `TYPE MAJOR:MINOR ACCESS`, such as `c 81:* rw`; TYPE is c or b, and `a *:* rwm` allows all devices"
    )]
    Rule(String),
}

fn shown(text: &str) -> String {
    text.chars().take(60).flat_map(char::escape_debug).collect()
}

impl FromStr for DeviceAccess {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let has = |letter| text.matches(letter).count();
        let known = has('r') + has('w') + has('m');
        match (1..=3).contains(&text.len()) && known == text.len() && [has('r'), has('w'), has('m')] <= [1; 3]
        {
            true => Ok(Self { read: has('r') > 0, write: has('w') > 0, make: has('m') > 0 }),
            false => Err(()),
        }
    }
}

impl fmt::Display for DeviceAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters = [(self.read, "r"), (self.write, "w"), (self.make, "m")];
        letters.iter().filter(|(is_allowed, _)| *is_allowed).try_for_each(|(_, letter)| f.write_str(letter))
    }
}

impl FromStr for DeviceMapping {
    type Err = DeviceError;

    fn from_str(text: &str) -> Result<Self, DeviceError> {
        let form = || DeviceError::Form(shown(text));
        if !text.starts_with('/') && text.contains('=') {
            return Err(DeviceError::Cdi(shown(text)));
        }
        let parts: Vec<&str> = text.split(':').collect();
        let (host, target, access) = match parts[..] {
            [host] => (host, host, "rwm"),
            // As docker has it, the second part may be either.
            [host, second] if second.parse::<DeviceAccess>().is_ok() => (host, host, second),
            [host, target] => (host, target, "rwm"),
            [host, target, access] => (host, target, access),
            _ => return Err(form()),
        };
        let target = if target.is_empty() { host } else { target };
        let is_path = |path: &str| path.starts_with('/') && path.len() <= PATH_MAX && !path.contains('\0');
        if !is_path(host) || !is_path(target) {
            return Err(form());
        }
        let target = target.trim_end_matches('/');
        let is_inside = |path: &str| !path.split('/').skip(1).any(|part| ["", ".", ".."].contains(&part));
        // The folder itself is for all devices of a node.
        let is_folder = host.trim_end_matches('/') == "/dev" && target == "/dev";
        if !is_inside(target) || !(target.starts_with(FOLDER) || is_folder) {
            return Err(DeviceError::Target(shown(target)));
        }
        let access = access.parse().map_err(|()| form())?;
        Ok(Self { host: host.to_owned(), target: target.to_owned(), access })
    }
}

impl fmt::Display for DeviceMapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.host, self.target, self.access)
    }
}

impl FromStr for DeviceRule {
    type Err = DeviceError;

    fn from_str(text: &str) -> Result<Self, DeviceError> {
        let wrong = || DeviceError::Rule(shown(text));
        let words: Vec<&str> = text.split_whitespace().collect();
        let [kind, numbers, access] = words[..] else { return Err(wrong()) };
        let (major, minor) = numbers.split_once(':').ok_or_else(wrong)?;
        let number = |text: &str, most| match text {
            "*" => Ok(None),
            digits if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
                let number = digits.parse().ok().filter(|number| *number <= most);
                number.map(Some).ok_or_else(wrong)
            }
            _ => Err(wrong()),
        };
        let (major, minor) = (number(major, MAJOR_MAX)?, number(minor, MINOR_MAX)?);
        let access = access.parse().map_err(|()| wrong())?;
        let kind = match kind {
            "c" => DeviceKind::Character,
            "b" => DeviceKind::Block,
            // The kernel takes it for everything whatever follows.
            "a" if (major, minor, access) == (None, None, DeviceAccess::ALL) => DeviceKind::Any,
            _ => return Err(wrong()),
        };
        Ok(Self { kind, major, minor, access })
    }
}

impl fmt::Display for DeviceRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            DeviceKind::Any => 'a',
            DeviceKind::Character => 'c',
            DeviceKind::Block => 'b',
        };
        let number = |number: Option<u32>| number.map_or_else(|| "*".to_owned(), |number| number.to_string());
        write!(f, "{kind} {}:{} {}", number(self.major), number(self.minor), self.access)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_given_as_to_docker() {
        for (text, means) in [
            ("/dev/fuse", "/dev/fuse:/dev/fuse:rwm"),
            ("/dev/sda:r", "/dev/sda:/dev/sda:r"),
            ("/dev/sda:/dev/xvda", "/dev/sda:/dev/xvda:rwm"),
            ("/dev/sda:/dev/xvda:wr", "/dev/sda:/dev/xvda:rw"),
            ("/dev/snd/", "/dev/snd/:/dev/snd:rwm"),
            ("/dev", "/dev:/dev:rwm"),
        ] {
            assert_eq!(text.parse::<DeviceMapping>().unwrap().to_string(), means, "{text}");
        }
    }

    #[test]
    fn a_device_that_can_not_be_is_refused() {
        for (text, says) in [
            ("", "expected HOST[:CONTAINER[:rwm]]"),
            ("dev/sda", "expected HOST"),
            ("/dev/sda:/dev/sda:rx", "expected HOST"),
            ("/dev/sda:/dev/sda:rr", "expected HOST"),
            ("/dev/a:/dev/b:r:w", "expected HOST"),
            ("/dev/sda:/etc/sda", "below /dev"),
            ("/dev/sda:/dev/../etc/x", "below /dev"),
            ("/dev/sda:/dev", "below /dev"),
            ("nvidia.com/gpu=all", "is a CDI device"),
        ] {
            let refused = text.parse::<DeviceMapping>().unwrap_err().to_string();
            assert!(refused.contains(says), "{text}: {refused}");
        }
    }

    #[test]
    fn a_rule_is_given_as_to_docker() {
        for text in ["c 81:* rw", "b 8:1 m", "a *:* rwm", "c *:* r"] {
            assert_eq!(text.parse::<DeviceRule>().unwrap().to_string(), text);
        }
        for text in ["", "c 81 rw", "a 8:1 rwm", "a *:* r", "c 81:+1 r", "c 81:1 x", "d 1:1 r", "c 4096:1 r"]
        {
            assert!(matches!(text.parse::<DeviceRule>(), Err(DeviceError::Rule(_))), "{text}");
        }
    }
}
