use super::*;

#[test]
fn a_node_that_was_shut_down_in_order_alerts_after_10_minutes() {
    let away_for = |minutes: i64, is_shutting_down| {
        alerts(|observed| {
            let node = observed.nodes.last_mut().unwrap();
            node.description.as_mut().unwrap().is_shutting_down = is_shutting_down;
            let since = NOW_MS - minutes * 60_000;
            node.status = Some(NodeStatus { state: NodeState::Down.into(), since, ..Default::default() });
        })
        .len()
    };
    assert_eq!([away_for(1, false), away_for(9, true), away_for(10, true)], [1, 0, 1]);
}

#[test]
fn a_round_is_reported_at_its_end_if_it_was_automatic_or_has_failed() {
    let reports = |ended_at, is_automatic, errors: &[&str]| {
        let errors = errors.iter().map(ToString::to_string).collect();
        let round = proto::wire::RebootRound { ended_at, is_automatic, errors, ..Default::default() };
        alerts(|observed| observed.reboots = Some(round.clone())) == ["cluster/reboots"]
    };
    assert!(reports(Some(NOW_MS), true, &[]) && reports(Some(NOW_MS), false, &["stopped"]));
    assert!(!reports(None, true, &[]) && !reports(Some(NOW_MS), false, &[]));
}
