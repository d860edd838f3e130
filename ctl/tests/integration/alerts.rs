//! `shoal alert` with invalid options.

use crate::fake::{Fake, Script};

#[tokio::test]
async fn a_silence_needs_an_explicit_scope_and_duration() {
    let fake = Fake::start(Script::default());
    // The trailing space yields an empty target.
    for options in ["--for 2h", "--for 2h ", "w1", "--for 0s w1", "--for 2h --all w1", "--for 2h --end w1"] {
        let args: Vec<_> = ["alert", "silence"].into_iter().chain(options.split(' ')).collect();
        assert_eq!(fake.shoal(&args).await.status, 2, "{options}");
    }
}
