//! Uses of the proxies' request counts: autoscaling, waking, weighted canaries and rollbacks.

use super::{
    await_output, await_tasks,
    client::{Client, Connection},
    create, diagnose, prepare, shoal, streams,
};
use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster};

#[test]
fn routed_services_scale_by_requests_and_concurrency_and_wake_from_zero() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 0)?)?;
    diagnose(&cluster, || {
        let client = Client::internal(&cluster)?;
        // First, so that its idle period passes during the other checks.
        create(&cluster, "idle", "--route idle.test:8080 --autoscale idle=10s")?;
        client.await_status("https://idle.test/", 200)?;

        create(&cluster, "busy", "--route busy.test:8080 --autoscale requests=2,max=3,down-window=0s")?;
        client.await_status("https://busy.test/", 200)?;
        client.under_load("busy.test", "scaling by requests", || {
            await_tasks(&cluster, "busy", 3)?;
            await_output(&cluster, "service explain busy", &["requests: ", "target 2 per task"]).map(drop)
        })?;

        // The listener accepts nothing, so its requests stay in flight. A new task does not listen, so they are all sent before.
        let routes = format!("--route slow.test:8080 --route slow.test/held:{}", streams::PORT);
        create(&cluster, "slow", &format!("{routes} {}", streams::PROBE))?;
        client.await_status("https://slow.test/", 200)?;
        let listener = streams::listen(&cluster, "slow")?;
        let hold = |_| -> Result<Connection> {
            let mut connection = client.connect("m1", "slow.test")?;
            connection.send("/held", &[])?;
            Ok(connection)
        };
        let held = (0..4).map(hold).collect::<Result<Vec<_>>>()?;
        shoal(&cluster, "service autoscale --max 2 --concurrency 2 slow")?;
        await_tasks(&cluster, "slow", 2)?;
        drop((held, listener));

        await_tasks(&cluster, "busy", 1)?;
        await_output(&cluster, "route ls --format {{.Host}}={{.Ready}}", &["idle.test=idle"])?;
        await_tasks(&cluster, "idle", 0)?;
        client.expect("https://idle.test/", 200, &["host=idle.test"]).map(drop)
    })?;
    cluster.finish()
}

const UPDATE_STATUS: &str = "service inspect --format {{.UpdateStatus.State}}:{{.UpdateStatus.Message}} web";

#[test]
fn a_canary_gets_its_weight_and_one_that_responds_with_5xx_is_rolled_back() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 0)?)?;
    diagnose(&cluster, || {
        let update = "--update-canary 1 --update-canary-weight 15 --update-failure-action rollback --rollback-monitor 100ms";
        create(&cluster, "web", &format!("--replicas 2 --hostname old --route shop.test:8080 {update}"))?;
        let client = Client::internal(&cluster)?;
        client.await_status("https://shop.test/", 200)?;
        let await_only = |task: &str, headers: &[&str]| {
            cluster.wait_until(&format!("only `{task}` responds to requests with {headers:?}"), SOON, || {
                let tasks = client.connect("m1", "shop.test")?.tasks(30, headers)?;
                ensure!(tasks.iter().all(|it| it == task), "{tasks:?}");
                Ok(true)
            })
        };

        shoal(&cluster, "service update -d --hostname new web")?;
        await_output(&cluster, UPDATE_STATUS, &["awaiting_promotion"])?;
        await_only("new", &["X-Shoal-Canary: always"])?;
        await_only("old", &["X-Shoal-Canary: never"])?;
        // The mean is 60, with a standard deviation of 7. Without the weight it would be 200.
        let tasks = client.connect("m1", "shop.test")?.tasks(400, &[])?;
        let canaries = tasks.iter().filter(|task| *task == "new").count();
        ensure!((20..=110).contains(&canaries), "the canary got {canaries} of 400 requests");
        shoal(&cluster, "service promote -q web")?;
        await_only("new", &[])?;

        // The new task runs and stays up, so only its responses can fail the update.
        let load = client.load("shop.test");
        let rolled_back = shoal(&cluster, "service update -d --hostname failing web")
            .and_then(|_| await_output(&cluster, UPDATE_STATUS, &["rollback_completed", "5xx responses"]));
        let tally = load.end()?;
        rolled_back?;
        let other = tally.failed.iter().find(|(_, error)| !error.ends_with("status 500: failing"));
        ensure!(other.is_none(), "a request failed for another reason: {other:?}");
        await_only("new", &["X-Shoal-Canary: always"])?;

        // The same update completes if any rise is allowed.
        let load = client.load("shop.test");
        let promoted =
            shoal(&cluster, "service update -d --update-max-error-rise 100 --hostname failing web")
                .and_then(|_| await_output(&cluster, UPDATE_STATUS, &["awaiting_promotion"]))
                .and_then(|_| shoal(&cluster, "service promote -q web"));
        load.end()?;
        promoted?;
        client.await_status("https://shop.test/", 500)
    })?;
    cluster.finish()
}

#[test]
fn steps_shift_the_traffic_by_themselves_and_a_bad_version_is_rolled_back_in_its_step() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 0)?)?;
    diagnose(&cluster, || {
        create(
            &cluster,
            "web",
            "--hostname old --route shop.test:8080 --update-canary-steps 0 --update-canary-interval 1h",
        )?;
        let client = Client::internal(&cluster)?;
        client.await_status("https://shop.test/", 200)?;
        let await_only = |task: &str, headers: &[&str]| {
            cluster.wait_until(&format!("only `{task}` responds to requests with {headers:?}"), SOON, || {
                Ok(client.connect("m1", "shop.test")?.tasks(30, headers)?.iter().all(|it| it == task))
            })
        };
        client.under_load("shop.test", "a blue-green update", || {
            shoal(&cluster, "service update -d --hostname new web")?;
            await_output(&cluster, UPDATE_STATUS, &["the new tasks get 0% of the requests"])?;
            await_only("new", &["X-Shoal-Canary: always"])?;
            await_only("old", &[])?;
            shoal(&cluster, "service promote -d web")?;
            await_only("new", &[])?;
            ensure!(cluster.running("web")?.len() == 2, "the old task stopped before the verdict");
            shoal(&cluster, "service update -q --update-canary-steps 50 --update-canary-interval 5s web")?;
            await_tasks(&cluster, "web", 1)?;
            shoal(&cluster, "service update -q --hostname newer web")?;
            await_tasks(&cluster, "web", 1)
        })?;

        let good = cluster.running("web")?;
        let load = client.load("shop.test");
        let rolled_back =
            shoal(&cluster, "service update -d --update-canary-interval 1h --hostname failing web").and_then(
                |_| await_output(&cluster, UPDATE_STATUS, &["rollback_completed", "5xx responses"]),
            );
        load.end()?;
        rolled_back?;
        await_tasks(&cluster, "web", 1)?;
        ensure!(cluster.running("web")? == good, "the rollback started a task");
        await_only("newer", &[])
    })?;
    cluster.finish()
}
