use super::*;
use build_core::diagnostic::{Diagnostic, Position};
use proptest::{prelude::*, test_runner::RngSeed};

fn apply(progress: &mut Progress, build: usize, step: u32, kind: Kind, seconds: u64) -> String {
    progress.apply(build, BuildEvent { step, kind: Some(kind) }, Duration::from_secs(seconds))
}

fn transfer(current_bytes: u64) -> Kind {
    Kind::Transfer(BuildTransfer { name: "transferring context".into(), current_bytes, total_bytes: 3000 })
}

#[test]
fn plain_lines_number_the_steps_of_all_builds() {
    let mut progress = Progress::new(vec!["web".into(), "db".into()]);
    let text: String = [
        (0, 1, Kind::Started("load context".into()), 0),
        (0, 1, transfer(1000), 1),
        (0, 1, transfer(2000), 6),
        (0, 1, transfer(3000), 7),
        (0, 1, Kind::Ended(BuildStepEnd::default()), 7),
        (1, 1, Kind::Started("[1/2] COPY a\x1b[2J b".into()), 7),
        (1, 1, Kind::Ended(BuildStepEnd { cached: true, ..Default::default() }), 7),
        (1, 2, Kind::Started("[2/2] RUN make".into()), 7),
        (1, 2, Kind::Stdout(b"\x1b[1;31mre".to_vec()), 8),
        (1, 2, Kind::Stderr(b"1%\r2%\r\n\x1b]0;title\x07\n".to_vec()), 8),
        (1, 2, Kind::Stdout(b"d\x1b[0m\n\nlast".to_vec()), 9),
        (1, 0, Kind::Warning("unused\nargument".into()), 9),
        (1, 2, Kind::Ended(BuildStepEnd { error: "exit code 2".into(), ..Default::default() }), 10),
    ]
    .into_iter()
    .map(|(build, step, kind, seconds)| apply(&mut progress, build, step, kind, seconds))
    .collect();
    let expected = [
        "#1 [web] load context",
        "#1 transferring context: 2kB / 3kB",
        "#1 transferring context: 3kB done",
        "#1 DONE 7.0s",
        "",
        r"#2 [db 1/2] COPY a\x1b[2J b",
        "#2 CACHED",
        "",
        "#3 [db 2/2] RUN make",
        "#3 1.000 1%",
        "#3 1.000 2%",
        r"#3 1.000 \x1b]0;title\x07",
        "#3 2.000 red",
        "#3 2.000 ",
        r"WARNING: db: unused\nargument",
        "#3 3.000 last",
        "#3 ERROR: exit code 2",
    ];
    assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    assert_eq!(
        progress.failures(),
        "------\n > [db 2/2] RUN make:\n1%\n2%\n\\x1b]0;title\\x07\nred\n\nlast\n------\n"
    );
}

#[test]
fn brief_progress_has_one_line_for_each_instruction() {
    let mut progress = Progress::new(vec!["web".into()]);
    let done = || Kind::Ended(BuildStepEnd::default());
    let mut text = String::new();
    for (step, kind, seconds) in [
        (1, Kind::Started(format!("FROM base@sha256:{}", "ab".repeat(32))), 0),
        (1, transfer(3000), 0),
        (1, done(), 0),
        (2, Kind::Started("[2/2] RUN make".into()), 0),
        (2, Kind::Stdout(b"one\n".to_vec()), 60),
        (2, Kind::Stdout(b"two\n".to_vec()), 61),
        (2, done(), 62),
        (3, Kind::Started("exporting to image".into()), 62),
        (3, done(), 62),
    ] {
        apply(&mut progress, 0, step, kind, seconds);
        text += &progress.brief_lines(Duration::from_secs(seconds));
    }
    let expected = [
        "[web] FROM base@sha256:abababababab  DONE 0.0s",
        "[web 2/2] RUN make  RUNNING 60s",
        "[web 2/2] RUN make  DONE 62.0s",
    ];
    assert_eq!(text.lines().collect::<Vec<_>>(), expected);
}

#[test]
fn a_small_terminal_keeps_the_running_steps() {
    let mut progress = Progress::new(vec![String::new()]);
    apply(&mut progress, 0, 1, Kind::Started("RUN a command that is too long for the terminal".into()), 0);
    apply(&mut progress, 0, 1, Kind::Stdout(b"one\ntwo\n".to_vec()), 0);
    for step in 2..5 {
        apply(&mut progress, 0, step, Kind::Started(format!("COPY {step}")), 1);
        apply(&mut progress, 0, step, Kind::Ended(BuildStepEnd { cached: true, ..Default::default() }), 1);
    }
    assert_eq!(
        progress.frame([30, 6], Duration::from_secs(2), ""),
        [
            "[+] Building 2.0s (3/4)",
            " => RUN a command that … 2.0s",
            " => => # one",
            " => => # two",
            " => CACHED COPY 4        0.0s",
        ]
    );
    assert_eq!(progress.cancel_running(Duration::from_secs(3)), "#1 CANCELED\n");
    assert_eq!(progress.failures(), "");
}

#[test]
fn a_diagnostic_points_at_its_column() {
    let at = Diagnostic { position: Some(Position { line: 2, column: 7 }), message: "unknown flag".into() };
    let nowhere = Diagnostic { position: None, message: "no such stage".into() };
    assert_eq!(
        diagnostics::render(
            "Dockerfile",
            b"FROM a\r\n\tCOPY --x \x1b\r\n",
            &[("", &at), ("warning: ", &nowhere)]
        ),
        "Dockerfile:2:7: unknown flag\n    2 |  COPY --x \\x1b\n      |       ^\nDockerfile: warning: no such stage"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn output_is_printable_and_independent_of_chunks(data in "[a-c\r\n\t\x07\x1b\\[;0é\u{9b}]{0,60}", cut in 0..60usize) {
        let data = data.as_bytes();
        let (first, second) = data.split_at(cut.min(data.len()));
        let mut splitter = LineSplitter::default();
        let lines = [splitter.push(first), splitter.push(second)].concat();
        prop_assert!(lines.concat().chars().all(|c| c == '\t' || !c.is_control()));
        prop_assert_eq!(lines, LineSplitter::default().push(data));
    }
}
