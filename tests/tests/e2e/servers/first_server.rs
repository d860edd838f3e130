//! `swarm init ssh://HOST` from a laptop that runs no daemon.

use super::{PUBLIC, one_to_one_nat, site::Site};
use anyhow::{Result, ensure};

const INIT: &str = "USER=eve shoal swarm init ssh://prod";
const BLOCK: &str = "nft 'table ip cloud { chain firewall { type filter hook forward priority 0; tcp dport 2377 reject with tcp reset; }; }'";
const HOST_STATE: &str =
    "cat /run/systemctl.log; shoal user ls -q; shoal swarm audit | wc -l; ls -A /usr/local";

#[test]
fn a_laptop_creates_a_cluster_although_its_first_attempt_fails() -> Result<()> {
    let site = Site::start()?;
    let laptop = site.laptop()?;
    // Like many cloud servers, it has a public and a private address.
    let server = site.server("one", &["10.0.1."])?;
    server.sh("ip address add 172.20.0.5/24 dev eth0")?;
    laptop.sh("printf 'Host prod\\n HostName 10.0.1.10\\n Port 2222\\n' >>~/.ssh/config")?;
    laptop.expect("shoal swarm init 10.0.1.10", 2, &["expected ssh://"])?;
    laptop.expect(&format!("{INIT} --package /dev/null"), 1, &["is not a package"])?;
    laptop.expect(
        &format!("{INIT} --advertise-addr nowhere"),
        1,
        &["Installing shoal", "`nowhere` is neither"],
    )?;

    site.router.sh(BLOCK)?;
    laptop.expect(INIT, 1, &["is already installed", "run this command again", "10.0.1.10:2377"])?;
    let key = server.sh("shoal swarm backup key")?;
    ensure!(laptop.sh("cat ~/.config/shoal/contexts/prod-*.backup-key")? == key);
    site.router.sh("nft delete table ip cloud")?;
    laptop.expect(&format!("{INIT} --autolock"), 1, &["with other options"])?;
    server.sh("systemctl stop shoal")?;
    laptop.expect(INIT, 0, &["Node one (", "the context prod, as the admin eve", ".backup-key"])?;
    laptop.expect("shoal node inspect -f '{{.ManagerStatus.Addr}}' one", 0, &["10.0.1.10:2377"])?;
    ensure!(laptop.sh("stat -c %a ~/.config/shoal/contexts/* | uniq")? == "600\n");

    let before = server.sh(HOST_STATE)?;
    laptop.expect(INIT, 1, &["is already in a cluster"])?;
    laptop.expect("shoal swarm init ssh://root@10.0.1.10", 1, &["is already in a cluster"])?;
    ensure!(server.sh(HOST_STATE)? == before, "a host in a cluster was changed");

    // The server is reinstalled. The old key still opens the old cluster's backups.
    server.sh("shoal swarm leave --force")?;
    laptop.expect(INIT, 1, &["context `prod` already exists"])?;
    laptop.sh(&format!("shoal context rm --force prod; {INIT}"))?;
    let keys = laptop.sh("cat ~/.config/shoal/contexts/prod-*.backup-key")?;
    ensure!(
        keys.contains(&key)
            && keys.contains(&server.sh("shoal swarm backup key")?)
            && keys.lines().count() == 2
    );
    Ok(())
}

#[test]
fn an_abandoned_attempt_does_not_adopt_a_later_cluster() -> Result<()> {
    let site = Site::start()?;
    let (laptop, server) = (site.laptop()?, site.server("one", &["10.0.1."])?);
    site.router.sh(BLOCK)?;
    let printed = laptop.sh("! shoal swarm init ssh://10.0.1.10 2>&1")?;
    ensure!(
        printed.contains(" checks: ") && !printed.contains("overlayfs"),
        "passed checks are listed: {printed}"
    );
    ensure!(printed.contains("run this command again"), "{printed}");
    site.router.sh("nft delete table ip cloud")?;
    server.sh("shoal swarm leave --force; shoal swarm init")?;
    laptop.expect("shoal swarm init ssh://10.0.1.10", 1, &["is already in a cluster"])
}

#[test]
fn behind_nat_the_context_outlives_the_first_manager() -> Result<()> {
    let site = Site::start()?;
    let laptop = site.laptop()?;
    let [one, _two] = &[site.server("one", &["10.0.1."])?, site.server("two", &["10.0.2."])?];
    one_to_one_nat(&site, ["10.0.1.10", "10.0.2.10"], false)?;
    site.router.sh("nft add rule ip cloud firewall iifname laptop ct status ! dnat reject")?;
    laptop.sh(&format!(
        "shoal swarm init ssh://{}; shoal node add --role manager ssh://{}",
        PUBLIC[0], PUBLIC[1]
    ))?;
    one.sh("shoal node demote one")?;
    laptop.wait_for(
        "shoal node ls --filter role=manager --format '{{.Hostname}} {{.ManagerStatus}}'",
        0,
        &["two Leader"],
    )?;
    one.sh("systemctl stop shoal")?;
    laptop.expect("shoal node ls", 0, &["two"])
}
