//! `shoal alert` with invalid options, and against managers that have no Alerts service.

use crate::fake::{Fake, Script};

#[tokio::test]
async fn older_managers_are_reported_with_the_next_step() {
    let fake = Fake::start(Script::default());
    for line in ["alert ls", "alert channel test ops", "swarm update --alert-threshold disk=80"] {
        let ran = fake.shoal(&line.split(' ').collect::<Vec<_>>()).await;
        assert!(ran.status == 1 && ran.stderr.contains("upgrade all managers"), "{line}: {}", ran.stderr);
    }
}

#[tokio::test]
async fn a_silence_needs_an_explicit_scope_and_duration() {
    let fake = Fake::start(Script::default());
    // The trailing space yields an empty target.
    for options in ["--for 2h", "--for 2h ", "w1", "--for 0s w1", "--for 2h --all w1", "--for 2h --end w1"] {
        let args: Vec<_> = ["alert", "silence"].into_iter().chain(options.split(' ')).collect();
        assert_eq!(fake.shoal(&args).await.status, 2, "{options}");
    }
}
