//! Nothing is stale or missing in the kernel after tasks have moved: a short form of `cargo bench -p worker-network -- moves`.

use crate::entries::{found, wanted};
use crate::host::{Fault, Hosts};
use crate::model::{Model, NETWORK};
use std::{env, process::Command};
use worker_network::Traffic;

/// Set in a child process that runs a single test.
const ALONE: &str = "SHOAL_TEST_ALONE";

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_stale_or_missing_after_many_tasks_have_moved() -> Result<(), Fault> {
    let mut model = Model::new(12, 20, 5);
    let mut hosts = Hosts::new(&[model.nodes[0].id]).await?;
    let host = &mut hosts.hosts[0];
    host.take(model.whole()).await?;
    assert_eq!(found(host, &model).await?, wanted(&model));
    for round in 0..200 {
        host.note(model.anything())?;
        if round % 3 == 0 {
            host.carry_out().await?;
        }
    }
    host.carry_out().await?;
    assert_eq!(found(host, &model).await?, wanted(&model));
    let inspection = host.network.overlays().inspect(NETWORK).await.ok_or("it is here")??;
    assert_eq!(inspection.differences, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_sends_the_kernel_as_much_in_a_large_network_as_in_a_small_one() -> Result<(), Fault> {
    // `Traffic` counts for the whole process, which `cargo test` shares among all tests.
    if env::var_os(ALONE).is_none() {
        let name = "moves::a_change_sends_the_kernel_as_much_in_a_large_network_as_in_a_small_one";
        let output = Command::new(env::current_exe()?).args(["--exact", name]).env(ALONE, "1").output()?;
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        return Ok(());
    }
    let mut sent = Vec::new();
    for services in [10, 500] {
        let mut model = Model::new(20, services, 5);
        let mut hosts = Hosts::new(&[model.nodes[0].id]).await?;
        let host = &mut hosts.hosts[0];
        host.take(model.whole()).await?;
        for change in [Model::add_task, Model::move_task, |model: &mut Model, at, _| model.remove_task(at)] {
            let told = change(&mut model, 3, 7);
            let before = Traffic::so_far();
            host.take(told).await?;
            sent.push(before.since());
        }
    }
    let (small, large) = sent.split_at(3);
    assert_eq!(small, large);
    assert!(small.iter().all(|sent| (1..1000).contains(&sent.bytes)), "{small:?}");
    Ok(())
}
