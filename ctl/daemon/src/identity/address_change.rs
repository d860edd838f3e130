//! Handles changes of a node's own addresses: by DHCP, a move to another network, or an operator's request.
//!
//! What people gave when the node came into its cluster is kept as they gave it, and looked up again: an interface may have
//! another address today. Another `--advertise-addr` of the daemon counts from its next start.

use crate::identity::{
    Membership,
    address::{self, Addresses},
};
use proto::model::{Problems, Role};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};

/// A node's addresses as people gave them: an address, an interface, or nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Given {
    /// Where it listens.
    pub listen: String,
    /// Where others reach it.
    pub advertise: String,
    /// Where others send container traffic.
    pub data_path: String,
    /// The daemon's own `--advertise-addr` at that time.
    pub setting: String,
}

impl Given {
    /// What was given: where to listen, where others reach it, and where they send container traffic; with the daemon's setting.
    pub fn new([listen, advertise, data_path]: [&str; 3], setting: &str) -> Self {
        let [listen, advertise, data_path, setting] =
            [listen, advertise, data_path, setting].map(str::to_owned);
        Self { listen, advertise, data_path, setting }
    }

    /// What an earlier program has kept: the addresses themselves. What the daemon's setting was then is not known: the present
    /// one is taken for it, or an upgrade would move the node.
    fn of(kept: &Membership, setting: &str) -> Self {
        let data_path = kept.data_path_addr.map(|addr| addr.to_string()).unwrap_or_default();
        Self::new([&kept.listen_addr, &kept.advertise_addr, &data_path], setting)
    }

    /// Whether people left it to the node by which address it is reached.
    fn names_none(&self) -> bool {
        let listens_everywhere =
            || address::listen_addr(&self.listen).is_ok_and(|it| it.ip().is_unspecified());
        self.advertise.is_empty() && listens_everywhere()
    }
}

/// What the machine says of its addresses.
pub struct Machine {
    /// Whether it has an IP address.
    pub is_own: Box<dyn Fn(SocketAddr) -> bool>,
    /// The address from which it reaches another one, if it does.
    pub source_toward: Box<dyn Fn(SocketAddr) -> Option<IpAddr>>,
}

impl Machine {
    /// This one.
    pub fn this() -> Self {
        Self { is_own: Box::new(address::is_own), source_toward: Box::new(address::source_toward) }
    }
}

/// The membership with the addresses that the node has now. An address that people gave stays for as long as the node has it.
pub fn readdressed(kept: &Membership, setting: &str, machine: &Machine) -> Result<Membership, Problems> {
    let Machine { is_own, source_toward } = machine;
    let mut given = kept.given.clone().unwrap_or_else(|| Given::of(kept, setting));
    let is_told = !setting.is_empty() && setting != given.setting;
    if is_told {
        setting.clone_into(&mut given.advertise);
    }
    setting.clone_into(&mut given.setting);
    let others = kept.managers.iter().filter(|addr| **addr != kept.advertise_addr);
    let others: Vec<SocketAddr> = others.filter_map(|addr| addr.parse().ok()).collect();
    let mut problems = Problems::default();
    let before = kept.advertise_addr.parse::<SocketAddr>().ok();
    let advertised = match before {
        Some(before) if given.names_none() && !others.is_empty() => {
            let sources: Vec<IpAddr> = others.into_iter().filter_map(source_toward).collect();
            chosen(before, &sources)
        }
        Some(before) if !is_told && is_own(before) => kept.advertise_addr.clone(),
        _ => given.advertise.clone(),
    };
    let read = address::read([&given.listen, &advertised, &given.data_path], None, &mut problems);
    let Some(Addresses { mut listen, advertise, data_path }) = read else { return Err(problems) };
    // Who listens at the one address only goes on to do so.
    if before.is_some_and(|before| before.ip() == listen.ip())
        && advertise.ip() != listen.ip()
        && !is_own(listen)
    {
        listen.set_ip(advertise.ip());
        given.listen = listen.to_string();
    }
    let advertise_addr = advertise.to_string();
    let mut managers = kept.managers.clone();
    for addr in managers.iter_mut().filter(|addr| **addr == kept.advertise_addr) {
        addr.clone_from(&advertise_addr);
    }
    Ok(Membership {
        advertise_addr,
        listen_addr: listen.to_string(),
        data_path_addr: data_path,
        managers,
        given: Some(given),
        ..kept.clone()
    })
}

/// The address of a node that was given none, by those from which it reaches managers. Without a way to any it keeps the one that it
/// has lost, perhaps for a moment: what is left may be a bridge of its own, which nobody else can call.
fn chosen(before: SocketAddr, sources: &[IpAddr]) -> String {
    match sources.first() {
        Some(source) if !sources.contains(&before.ip()) => source.to_string(),
        _ => before.to_string(),
    }
}

/// Whether a node has to begin anew to be reached: only managers are called.
pub fn has_moved(before: &Membership, now: &Membership) -> bool {
    let called = |it: &Membership| (it.advertise_addr.clone(), it.listen_addr.clone());
    before.data_path_addr != now.data_path_addr
        || (before.role == Role::Manager && called(before) != called(now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{ClusterId, NodeId};

    const OLD: &str = "192.0.2.1:2377";

    fn manager(given: Option<[&str; 3]>, setting: &str) -> Membership {
        Membership {
            node: NodeId::from_bits(1),
            cluster: ClusterId::from_bits(1),
            role: Role::Manager,
            incarnation: 0,
            advertise_addr: OLD.into(),
            listen_addr: "0.0.0.0:2377".into(),
            data_path_addr: None,
            managers: vec!["192.0.2.2:2377".into(), OLD.into()],
            following: Default::default(),
            given: given.map(|given| Given::new(given, setting)),
            former: Vec::new(),
            node_access: false,
        }
    }

    /// Where the node is reached if it has none of the addresses that it had.
    fn moved(kept: &Membership, setting: &str) -> Membership {
        readdressed(kept, setting, &machine(&[], None)).unwrap()
    }

    /// A machine with these addresses, which reaches managers from one of them.
    fn machine(own: &[&str], source: Option<&str>) -> Machine {
        let own: Vec<IpAddr> = own.iter().map(|addr| addr.parse().unwrap()).collect();
        let source = source.map(|addr| addr.parse().unwrap());
        Machine {
            is_own: Box::new(move |addr| own.contains(&addr.ip())),
            source_toward: Box::new(move |_| source),
        }
    }

    #[test]
    fn a_manager_that_was_given_no_address_is_where_the_way_to_the_others_begins() {
        let kept = manager(Some(["", "", ""]), "");
        let at = |kept: &Membership, own: &[&str], source| {
            readdressed(kept, "", &machine(own, source)).unwrap().advertise_addr
        };
        let bridge = "172.17.0.1";
        assert_eq!(at(&kept, &[bridge], None), OLD, "its link has lost its address for a moment");
        assert_eq!(at(&kept, &[bridge, "192.0.2.1"], Some("192.0.2.1")), OLD);
        assert_eq!(at(&kept, &[bridge, "192.0.2.7"], Some("192.0.2.7")), "192.0.2.7:2377");
        // As after a way by another link that was there meanwhile.
        let astray = Membership { advertise_addr: format!("{bridge}:2377"), ..kept };
        assert_eq!(at(&astray, &[bridge, "192.0.2.1"], Some("192.0.2.1")), OLD);
    }

    #[test]
    fn an_interface_has_another_address_today() {
        let kept = manager(Some(["", "lo", ""]), "");
        let now = moved(&kept, "");
        assert_eq!(now.advertise_addr, "127.0.0.1:2377");
        assert_eq!(now.managers, ["192.0.2.2:2377", "127.0.0.1:2377"]);
        assert!(has_moved(&kept, &now));
        assert!(!has_moved(&now, &moved(&now, "")));
        let still_there = readdressed(&kept, "", &machine(&["192.0.2.1"], None)).unwrap();
        assert!(!has_moved(&kept, &still_there), "the interface has both");
    }

    #[test]
    fn an_address_stays_until_the_daemon_is_given_another_one() {
        let kept = manager(Some(["", OLD, ""]), "");
        assert_eq!(moved(&kept, "").advertise_addr, OLD);
        assert_eq!(moved(&kept, "192.0.2.9").advertise_addr, "192.0.2.9:2377");
        // People had given another one than the daemon's when the node joined, and the daemon's has not changed since.
        let kept = manager(Some(["", OLD, ""]), "192.0.2.9");
        assert_eq!(moved(&kept, "192.0.2.9").advertise_addr, OLD);
        let told = moved(&kept, "192.0.2.10");
        assert_eq!(told.advertise_addr, "192.0.2.10:2377");
        assert_eq!(moved(&told, "").advertise_addr, "192.0.2.10:2377");
    }

    #[test]
    fn an_upgrade_moves_nobody_to_the_address_that_the_settings_have_had_all_along() {
        let upgraded = moved(&manager(None, ""), "192.0.2.9");
        assert_eq!(upgraded.advertise_addr, OLD);
        assert_eq!(moved(&upgraded, "192.0.2.9").advertise_addr, OLD);
        assert_eq!(moved(&upgraded, "192.0.2.10").advertise_addr, "192.0.2.10:2377");
    }

    #[test]
    fn who_listens_at_one_address_listens_at_the_new_one() {
        let mut kept = manager(Some([OLD, "", ""]), "");
        kept.listen_addr = OLD.into();
        let now = moved(&kept, "192.0.2.9");
        assert_eq!(now.listen_addr, "192.0.2.9:2377");
        assert_eq!(moved(&now, "192.0.2.9").listen_addr, "192.0.2.9:2377");
    }

    #[test]
    fn an_interface_without_an_address_is_named() {
        let refused = readdressed(&manager(Some(["", "nosuchlink0", ""]), ""), "", &machine(&[], None));
        assert!(refused.unwrap_err().to_string().contains("nosuchlink0"));
    }
}
