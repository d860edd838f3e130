//! The limits of concurrent operations, and which ones yield.

use super::*;
use crate::backups::{concurrency::COMMAND_TURN, retention::DAY};
use proto::model::BackupPolicy;

#[test]
fn hanging_commands_delay_other_stacks_only_briefly() {
    let mut cluster = Cluster::with(db());
    let dump = BackupPolicy { command: vec!["hang".into()], .."@hourly,mode=dump".parse().unwrap() };
    for name in ["preview_a", "preview_b", "preview_c"] {
        let preview = service(name).of_stack("preview").volume(name).constraint("node.hostname==node-1");
        cluster.harness.create(preview);
        cluster.harness.settle();
        let set = set_policy(&cluster.harness.state, None, name, Some(dump.clone()), cluster.harness.now);
        cluster.harness.apply(&set.unwrap().0);
    }
    let hanging = [(); 2].map(|()| cluster.start_due().unwrap()).map(|id| cluster.operation(id));
    cluster.set_policy(DATA, "@hourly");
    let turn = cluster.harness.now + COMMAND_TURN;
    assert_eq!(next_due(&cluster.harness.state, cluster.harness.now, &mut cluster.ids), Due::At(turn));
    cluster.harness.now = turn;
    let started = cluster.start_due().unwrap();
    let production = cluster.operation(started);
    assert_eq!(production.volumes[0].name, DATA);
    cluster.store(started);
    assert_eq!(cluster.start_due(), None, "the preview waits for its own dumps");

    let [hanging, production] =
        [hanging[0].clone(), production].map(|it| Operation { is_scheduled: false, ..it });
    let fits = |operation| has_capacity(&cluster.harness.state, operation, &[&hanging; 4]);
    assert_eq!([fits(&hanging), fits(&production)], [false, true]);

    let queued = (1..).zip([&hanging, &hanging, &hanging, &production]);
    let queued = Vec::from_iter(queued.map(|(sequence, it)| Operation {
        sequence,
        phase: Phase::Queued,
        ..it.clone()
    }));
    assert_eq!(Vec::from_iter(in_start_order(queued.iter()).iter().map(|it| it.sequence)), [1, 4, 2, 3]);
}

#[test]
fn a_restore_waits_for_no_scheduled_operation() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    cluster.harness.now = cluster.harness.now + DAY;
    for kind in ["maintenance", "snapshot"] {
        let scheduled = cluster.start_due().unwrap();
        assert_eq!(cluster.operation(scheduled).kind.name(), kind);
        let restore = cluster.start(restore_on("")).unwrap();
        assert_eq!(cluster.advance(restore, Phase::Running), Ok(()));
        assert_eq!(cluster.status().error, "");
        cluster.finish(restore, Some("disk full"));
        cluster.set_policy(DATA, "@hourly");
    }
}
