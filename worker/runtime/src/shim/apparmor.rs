//! AppArmor for container processes that never exec. libcontainer requests the profile only for the next exec.

use oci_spec::runtime::Spec;
use std::{fs::File, io::Write};

/// A pending switch of this process to the container's profile.
pub(super) struct ProfileChange<'a> {
    profile: &'a str,
    attribute: File,
}

impl<'a> ProfileChange<'a> {
    /// Opens the process attribute. Returns `None` if the container has no profile.
    pub fn prepare(spec: &'a Spec) -> Result<Option<Self>, String> {
        let profile = spec.process().as_ref().and_then(|process| process.apparmor_profile().as_deref());
        let Some(profile) = profile.filter(|profile| !profile.is_empty()) else { return Ok(None) };
        let attribute = File::options().write(true).open("/proc/self/attr/apparmor/current");
        Ok(Some(Self { profile, attribute: attribute.map_err(|error| failure(profile, &error))? }))
    }

    /// Switches to the profile. The kernel accepts this only from the process that called [`Self::prepare`].
    pub fn apply(mut self) -> Result<(), String> {
        let command = format!("changeprofile {}", self.profile);
        self.attribute.write_all(command.as_bytes()).map_err(|error| failure(self.profile, &error))
    }
}

fn failure(profile: &str, error: &std::io::Error) -> String {
    format!("cannot apply AppArmor profile `{profile}`: {error}")
}
