//! Whether NetworkManager, systemd-networkd and udev leave Shoal's interfaces alone.

use super::shell;
use crate::{check::Check, facts::RunningManager};

/// Warns of a manager that lacks its drop-in file.
pub fn manager(RunningManager { manager, drop_in }: &RunningManager) -> Check {
    if let Some(path) = drop_in {
        return Check::ok(manager.name, format!("configured by {}", path.display()));
    }
    let lines = manager.content.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let write = shell::write_file(&format!("/etc/{}", manager.directory), manager.file, lines);
    Check::warning(manager.name, manager.risk, format!("{write} && {}", manager.reload))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{check::State, network_managers::MANAGERS};

    #[test]
    fn a_network_manager_is_a_warning_until_it_has_its_drop_in() {
        let networkd = |drop_in| manager(&RunningManager { manager: MANAGERS[1], drop_in });
        assert_eq!(
            networkd(None).remedy,
            "mkdir -p -m 755 /etc/systemd/network && printf '%s\\n' '[Match]' 'Name=sh????????u sh????????m sh????????b' '[Link]' \
             'Unmanaged=yes' | install -m 644 /dev/stdin /etc/systemd/network/00-shoal.network && networkctl reload"
        );
        assert_eq!(networkd(Some("/etc/systemd/network/00-shoal.network".into())).state, State::Ok);
    }
}
