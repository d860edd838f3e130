use super::*;

fn follow(observed: &mut Observed, edit: impl FnOnce(&mut StackSource, &mut GitSource)) {
    let run = StackRun {
        number: 3,
        commit: "1a".repeat(20),
        state: stack_run::State::Succeeded.into(),
        ..Default::default()
    };
    let mut source = StackSource { stack: "shop".into(), ..Default::default() };
    let mut git = GitSource { runs: vec![run], ..Default::default() };
    edit(&mut source, &mut git);
    observed.sources = vec![StackSource { git: Some(git), ..source }];
}

#[test]
fn a_failed_run_is_one_alert_with_its_commit_and_last_lines() {
    let fail = |observed: &mut Observed| {
        let failed = Release {
            number: 7,
            state: release::State::Failed.into(),
            ended_at: NOW_MS,
            ..Default::default()
        };
        observed.releases.insert("shop".into(), vec![failed]);
        follow(observed, |_, git| {
            git.runs[0].set_state(stack_run::State::Failed);
            (git.runs[0].release, git.runs[0].error) = (7, "no such type\nrelease 7 failed".into());
        });
    };
    assert_eq!(
        problems(fail),
        ["shop: run 3 did not deploy commit 1a1a1a1a: no such type | release 7 failed"]
    );
    assert_eq!(alerts(fail), ["source/shop"]);
    let after = |release| {
        alerts(|observed| {
            fail(observed);
            follow(observed, |_, git| git.runs[0].release = release);
        })
    };
    assert_eq!(after(8), [""; 0], "the next run has fixed it");
    assert_eq!(after(7), ["release/shop"], "it failed after a promotion");
}

#[test]
fn a_forge_may_be_down_for_15_minutes() {
    let down_for = |minutes: i64| {
        let since = NOW_MS - minutes * 60_000;
        alerts(|it| follow(it, |_, git| (git.fetch_error, git.failing_since) = ("timed out".into(), since)))
    };
    assert_eq!([down_for(14), down_for(15)], [vec![], vec!["source/shop"]]);
}

#[test]
fn a_suspended_source_is_a_problem_without_an_alert() {
    let suspend = |observed: &mut Observed| follow(observed, |source, _| source.is_suspended = true);
    assert!(problems(suspend)[0].ends_with("run 'shoal stack sync shop'"));
    assert_eq!(alerts(suspend), [""; 0]);
}

#[test]
fn only_a_deployed_head_is_up_to_date() {
    let is_current = |edit: fn(&mut GitSource)| {
        let mut observed = healthy();
        let failed = Release { number: 7, state: release::State::Failed.into(), ..Default::default() };
        observed.releases.insert("shop".into(), vec![failed]);
        follow(&mut observed, |_, git| edit(git));
        crate::checks::sources::check(&observed, NOW_MS).unwrap().summary.starts_with("1 of 1")
    };
    assert!(is_current(|_| {}));
    assert!(!is_current(|git| git.runs.clear()));
    assert!(!is_current(|git| git.runs[0].set_state(stack_run::State::Running)));
    assert!(!is_current(|git| git.runs[0].awaits_promotion = true));
    assert!(!is_current(|git| git.runs[0].release = 7));
    assert!(!is_current(|git| git.is_rejected = true));
    assert!(!is_current(|git| git.requested_run = 4));
    assert!(!is_current(|git| (git.fetch_error, git.failing_since) = ("no such branch".into(), NOW_MS)));
}

#[test]
fn the_failed_run_of_a_preview_is_a_problem_without_an_alert() {
    let fail = |observed: &mut Observed| {
        follow(observed, |source, git| {
            source.preview = Some(Default::default());
            git.runs[0].set_state(stack_run::State::Failed);
        });
    };
    assert_eq!((problems(fail).len(), alerts(fail).len()), (1, 0));
}
