//! One manager, three, five, three and one again, while clients read and write: nothing acknowledged is lost, and nobody is without
//! an answer for long.

use super::{is_now, leader, nodes};
use anyhow::{Context, Result, bail, ensure};
use proto::model::Role;
use std::{collections::BTreeMap, time::Duration};
use tests::{
    cluster::{SOON, TestCluster},
    history::{Call, ClientResponse, Clients, Operation, Registers, check},
};

const ALL: [&str; 5] = ["m1", "w1", "w2", "w3", "w4"];
const CLIENTS: usize = 10;
/// How long a client that asks again is without an answer at most. A call is given up after three seconds, and a client may come
/// to a manager that is gone several times in a row.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);

/// Waits until these are the managers, all of which are reached.
fn managers_are(cluster: &TestCluster, via: &str, wanted: &[&str]) -> Result<()> {
    cluster.wait_until(&format!("the managers are {wanted:?}"), SOON, || {
        let all = nodes(cluster, via)?;
        let has = |name: &str, words: [&str; 2]| {
            all.get(name).is_some_and(|it| words.iter().any(|word| it.ends_with(word)))
        };
        let are = wanted.iter().all(|name| has(name, ["Reachable", "Leader"]));
        let others = all.iter().filter(|(name, _)| !wanted.contains(&name.as_str()));
        Ok(are && others.into_iter().all(|(_, status)| !status.contains(' ')))
    })
}

/// What each client saw: as one register would answer, and without long gaps.
fn judge(histories: &[Vec<Operation>]) -> Result<()> {
    for (number, history) in histories.iter().enumerate() {
        if let Err(anomaly) = check(history) {
            bail!("register {number}:\n{anomaly}");
        }
    }
    let mut answered: BTreeMap<usize, Vec<Duration>> = BTreeMap::new();
    let all = histories.iter().flatten();
    for operation in all.clone().filter(|it| it.answer != ClientResponse::Unknown) {
        answered.entry(operation.client).or_default().push(operation.ended);
    }
    let mut longest = Duration::ZERO;
    for times in answered.values_mut() {
        times.sort();
        longest = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default().max(longest);
    }
    let changes = all.clone().filter(|it| it.call != Call::Read && it.answer == ClientResponse::Done).count();
    let lost = all.clone().filter(|it| it.answer == ClientResponse::Unknown).count();
    println!("{} calls, {changes} changes, {lost} without an answer; longest wait {longest:?}", all.count());
    ensure!(answered.len() == CLIENTS && changes > 100, "{} clients, {changes} changes", answered.len());
    ensure!(longest < ANSWER_TIME_MAX, "a client was without an answer for {longest:?}");
    Ok(())
}

#[test]
fn the_managers_become_five_and_one_again_while_clients_write() -> Result<()> {
    let cluster = TestCluster::start(1, 4)?;
    let registers = Registers::create(&cluster, 4)?;
    let clients = Clients::start(ALL.map(|name| cluster.node(name).clone()).to_vec(), &registers, CLIENTS, 1);
    let changed = change_managers(&cluster);
    // What clients saw says more than that a manager does not become what it should.
    clients.end(judge)?;
    // It forgets the cluster that has removed it.
    let removed = changed?;
    cluster.on(cluster.node(removed).start())?;
    cluster.shoal_on(removed, &["swarm", "leave", "--force"])?;
    cluster.finish()
}

/// Has nodes become managers and workers until one manager is left; names the one that was removed meanwhile.
fn change_managers(cluster: &TestCluster) -> Result<&'static str> {
    cluster.shoal(&["node", "promote", "w1", "w2"])?;
    managers_are(cluster, "m1", &ALL[..3])?;
    cluster.shoal(&["node", "promote", "w3", "w4"])?;
    managers_are(cluster, "m1", &ALL)?;

    // The leader and another one are killed: the three that are left can't spare one more.
    let leads = leader(cluster, "m1")?;
    let mut left = ALL.to_vec();
    left.retain(|name| *name != leads);
    let gone = left.pop().context("another one")?;
    for name in [leads.as_str(), gone] {
        cluster.on(cluster.node(name).kill())?;
    }
    let via = left[0];
    cluster.wait_until("both are missed", SOON, || {
        let all = nodes(cluster, via)?;
        Ok([leads.as_str(), gone].iter().all(|name| all[*name] == "Down Unreachable"))
    })?;
    let said = cluster.refused_on(via, &["node", "demote", left[1]])?;
    ensure!(said.contains("4 managers would remain, 2 reachable and 3 needed"), "{said}");

    // One of the two is given up, the other comes back.
    cluster.shoal_on(via, &["node", "demote", gone])?;
    cluster.wait_until("it is no manager any more", SOON, || Ok(nodes(cluster, via)?[gone] == "Down"))?;
    cluster.shoal_on(via, &["node", "rm", gone])?;
    cluster.on(cluster.node(&leads).start())?;
    left.push(ALL.into_iter().find(|name| *name == leads).context("it is one of them")?);
    managers_are(cluster, via, &left)?;

    // Whoever leads goes each time, until one is left.
    while left.len() > 1 {
        let leads = leader(cluster, left[0])?;
        left.retain(|name| *name != leads);
        cluster.shoal_on(left[0], &["node", "demote", &leads])?;
        managers_are(cluster, left[0], &left)?;
        is_now(cluster, &leads, Role::Worker)?;
    }
    Ok(gone)
}
