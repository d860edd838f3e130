//! Users that are others in a container than on its node: root in it is nobody who matters outside.

use proto::model::{TaskNetwork, TaskSpec, confinement::IpcNamespace};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// Whose range containers get if people leave that to the daemon, as with docker.
const DEFAULT: &str = "dockremap";
/// Below are the machine's own users.
const FIRST_FREE: u32 = 100_000;
/// How many users a new range has: as many as images can have.
const RANGE: u32 = 65_536;

/// Ids that follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdRange {
    /// The first one in the container.
    pub inside: u32,
    /// The first one on the node.
    pub outside: u32,
    /// How many there are.
    pub count: u32,
}

/// Which ids of the node stand for those in a container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdMap(Vec<IdRange>);

impl IdMap {
    /// What an id of the container is on the node; `None` if the container has no such id.
    pub fn outside(&self, id: u32) -> Option<u32> {
        self.0.iter().find_map(|range| shift(id, range.inside, range.outside, range.count))
    }

    /// What an id of the node is in the container; `None` if it has none there.
    pub fn inside(&self, id: u32) -> Option<u32> {
        self.0.iter().find_map(|range| shift(id, range.outside, range.inside, range.count))
    }

    /// The same with the ids below all of the node's ranges, which stand for themselves.
    fn with_unshifted(&self) -> Self {
        let count = self.0.iter().map(|range| range.outside).min().unwrap_or(u32::MAX);
        Self(self.0.iter().copied().chain([IdRange { inside: 0, outside: 0, count }]).collect())
    }

    /// The ranges of the node in their order, as users from 0 on.
    fn of(ranges: impl Iterator<Item = (u32, u32)>) -> Self {
        let mut inside = 0;
        let range = |(outside, count)| {
            let range = IdRange { inside, outside, count };
            inside = inside.saturating_add(count);
            range
        };
        Self(ranges.map(range).collect())
    }
}

fn shift(id: u32, from: u32, to: u32, count: u32) -> Option<u32> {
    id.checked_sub(from).filter(|nth| *nth < count).and_then(|nth| to.checked_add(nth))
}

/// As the kernel has it in `/proc/PID/uid_map`: a range a line.
impl fmt::Display for IdMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|range| writeln!(f, "{} {} {}", range.inside, range.outside, range.count))
    }
}

impl FromStr for IdMap {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = |line: &str| {
            let mut numbers = line.split_whitespace().map(str::parse);
            let mut next = || numbers.next().unwrap_or(Ok(0));
            Ok(IdRange { inside: next()?, outside: next()?, count: next()? })
        };
        text.lines().map(range).collect::<Result<_, _>>().map(Self)
    }
}

/// The users and groups of containers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserMap {
    /// Users.
    pub users: IdMap,
    /// Groups.
    pub groups: IdMap,
}

impl UserMap {
    /// Whom root of a container is on the node, with its group.
    pub fn root(&self) -> Option<(u32, u32)> {
        Some((self.users.outside(0)?, self.groups.outside(0)?))
    }

    /// Whose files are where some are shifted and others are not, as those of images and volumes on the disk.
    #[must_use]
    pub fn with_unshifted(&self) -> Self {
        Self { users: self.users.with_unshifted(), groups: self.groups.with_unshifted() }
    }
}

/// Whose users containers have, as `--userns-remap` says it: `default`, or `USER[:GROUP]`, by name or number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remapping {
    user: String,
    group: String,
}

/// Not a user and a group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid value `{0}`: expected USER, USER:GROUP or `default`")]
pub struct RemappingError(String);

impl FromStr for Remapping {
    type Err = RemappingError;

    fn from_str(text: &str) -> Result<Self, RemappingError> {
        let (user, group) = text.split_once(':').unwrap_or((text, text));
        let is_name = |name: &str| !name.is_empty() && !name.contains([':', ' ', '\n']);
        if !is_name(user) || !is_name(group) {
            return Err(RemappingError(text.to_owned()));
        }
        let name = |name: &str| if text == "default" { DEFAULT.to_owned() } else { name.to_owned() };
        Ok(Self { user: name(user), group: name(group) })
    }
}

/// The machine's files about users.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accounts {
    /// `/etc/passwd`.
    pub passwd: String,
    /// `/etc/group`.
    pub group: String,
    /// `/etc/subuid`.
    pub subuid: String,
    /// `/etc/subgid`.
    pub subgid: String,
}

/// Nobody has given the user or group a range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{file}` has no subordinate ID range for {who}: add the line {line}")]
pub struct NoRange {
    /// Where it would be.
    pub file: &'static str,
    /// The user or group.
    pub who: String,
    /// A range that is free.
    pub line: String,
}

impl Remapping {
    /// Whether nobody has chosen the user, so that the daemon may give it a range.
    pub fn is_default(&self) -> bool {
        self.user == DEFAULT && self.group == DEFAULT
    }

    /// The users that containers get.
    pub fn resolve(&self, accounts: &Accounts) -> Result<UserMap, NoRange> {
        let Accounts { passwd, group, subuid, subgid } = accounts;
        Ok(UserMap {
            users: ranges("/etc/subuid", &self.user, passwd, subuid)?,
            groups: ranges("/etc/subgid", &self.group, group, subgid)?,
        })
    }
}

fn ranges(file: &'static str, who: &str, accounts: &str, given: &str) -> Result<IdMap, NoRange> {
    // The same one may be named there and numbered here, or the other way round.
    let mut known = accounts.lines().filter_map(|line| {
        let mut fields = line.split(':');
        Some([fields.next()?, fields.nth(1)?])
    });
    let names = known.find(|names| names.contains(&who)).unwrap_or([who; 2]);
    let of_them = entries(given).filter(|(name, ..)| names.contains(name));
    let map = IdMap::of(of_them.map(|(_, first, count)| (first, count)));
    if map.0.is_empty() {
        let ends = entries(given).map(|(_, first, count)| first.saturating_add(count));
        let free = ends.max().unwrap_or(0).max(FIRST_FREE);
        let (who, line) = (who.to_owned(), format!("{who}:{free}:{RANGE}"));
        return Err(NoRange { file, who, line });
    }
    Ok(map)
}

fn entries(given: &str) -> impl Iterator<Item = (&str, u32, u32)> {
    given.lines().filter_map(|line| {
        let mut fields = line.trim().split(':');
        let entry = (fields.next()?, fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(entry).filter(|(_, _, count)| *count > 0)
    })
}

/// What a container is to have that only users of the node can; `None` if there is nothing.
pub fn needs_users_of_node(task: &TaskSpec) -> Option<&'static str> {
    let confinement = &task.container.confinement;
    let asked = [
        ("--network host", task.network == TaskNetwork::Host),
        ("--privileged", confinement.privileged),
        ("--pid host", confinement.host_pid),
        ("--ipc host", confinement.ipc == IpcNamespace::Host),
        ("--runtime", confinement.runtime.is_some()),
    ];
    asked.into_iter().find_map(|(option, is_asked)| is_asked.then_some(option))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accounts() -> Accounts {
        Accounts {
            passwd: "root:x:0:0::/:/bin/sh\nbox:x:1001:1002::/:/bin/sh\n".into(),
            group: "root:x:0:\nbox:x:1002:\nboxes:x:1003:\n".into(),
            subuid: "box:100000:65536\n1001:300000:10\nother:165536:65536\n".into(),
            subgid: "boxes:100000:65536\n".into(),
        }
    }

    #[test]
    fn a_user_is_found_by_name_and_by_number_with_all_its_ranges() {
        for text in ["box:boxes", "1001:1003"] {
            let map = text.parse::<Remapping>().unwrap().resolve(&accounts()).unwrap();
            assert_eq!(map.users.to_string(), "0 100000 65536\n65536 300000 10\n");
            assert_eq!(map.root(), Some((100_000, 100_000)));
            assert_eq!((map.users.outside(65_537), map.users.outside(65_546)), (Some(300_001), None));
            assert_eq!((map.users.inside(100_033), map.users.inside(0)), (Some(33), None));
            let both = map.with_unshifted().users;
            assert_eq!(
                [both.inside(100_033), both.inside(33), both.outside(0)],
                [Some(33), Some(33), Some(100_000)]
            );
            assert_eq!(map.users.to_string().parse(), Ok(map.users));
        }
    }

    #[test]
    fn who_has_no_range_is_told_which_one_is_free() {
        let lacking = "default".parse::<Remapping>().unwrap();
        assert!(lacking.is_default());
        let refused = lacking.resolve(&accounts()).unwrap_err();
        assert_eq!((refused.file, refused.line.as_str()), ("/etc/subuid", "dockremap:300010:65536"));
        let refused = lacking.resolve(&Accounts::default()).unwrap_err();
        assert_eq!(refused.line, "dockremap:100000:65536");
    }

    #[test]
    fn what_names_nobody_is_refused() {
        for text in ["", ":", "a:", ":b", "a b", "a:b:c"] {
            assert!(text.parse::<Remapping>().is_err(), "{text}");
        }
    }
}
