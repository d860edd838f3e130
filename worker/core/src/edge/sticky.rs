//! The cookie that pins a client to a task, or to a version of a service.

use proto::model::{ServiceId, TaskId};

/// The value of the cookie. It is the same on all proxies, and does not reveal the task's ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Affinity(u64);

impl Affinity {
    /// Returns the value for a task.
    pub fn of(task: TaskId) -> Self {
        Self((task.bits() >> 64) as u64 ^ task.bits() as u64)
    }

    /// Returns the value for all tasks of one version.
    pub fn of_version(service: ServiceId, task_version: u64) -> Self {
        Self((service.bits() >> 64) as u64 ^ service.bits() as u64 ^ task_version)
    }

    /// Returns the values of the cookies called `name` in a `Cookie` header. Nested routes may each have set one.
    pub fn parse(header: &[u8], name: &str) -> impl Iterator<Item = Self> {
        header.split(|byte| *byte == b';').filter_map(move |cookie| {
            let value = cookie.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"=")?;
            u64::from_str_radix(std::str::from_utf8(value).ok()?, 16).ok().map(Self)
        })
    }

    /// Returns the `Set-Cookie` header of a session cookie for the route at `path`.
    pub fn set_cookie(self, name: &str, path: &str, is_secure: bool) -> String {
        // A semicolon would end the attribute, and browsers accept the `__Host-` prefix only at the root.
        let path = if path.contains(';') || name.starts_with("__Host-") { "/" } else { path };
        let secure = if is_secure { "; Secure" } else { "" };
        format!("{name}={:016x}; Path={path}; HttpOnly; SameSite=Lax{secure}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn only_well_formed_cookies_of_that_name_count() {
        let found: Vec<Affinity> =
            Affinity::parse(b"xpin=1; pin=2;pin=no; pins=3; pin; pin=a", "pin").collect();
        assert_eq!(found, [Affinity(2), Affinity(10)]);
    }

    #[test]
    fn the_cookie_is_scoped_to_its_route_where_that_is_possible() {
        let cookie = |name: &str, path: &str| Affinity(1).set_cookie(name, path, true);
        assert_eq!(cookie("pin", "/api"), "pin=0000000000000001; Path=/api; HttpOnly; SameSite=Lax; Secure");
        assert!(cookie("pin", "/a;Domain=test").contains("Path=/;"));
        assert!(cookie("__Host-pin", "/api").contains("Path=/;"));
    }

    proptest! {
        #[test]
        fn a_cookie_is_found_after_any_others(bits: u128, others in prop::collection::vec(any::<u8>(), 0..40)) {
            let affinity = Affinity::of(TaskId::from_bits(bits));
            let cookie = format!("; {}", affinity.set_cookie("pin", "/", false));
            let header = [others, cookie.into_bytes()].concat();
            prop_assert!(Affinity::parse(&header, "pin").any(|found| found == affinity));
        }
    }
}
