//! Standard streams that a non-root user reopens by path.

use crate::{
    exec::{Sleeper, script},
    own_users::user_modes,
    support::{Node, Request},
};
use worker_core::oci_spec::exec::{ExecSpec, TerminalSize};

const WRITES: &str = "echo out >/dev/stdout && echo err >/dev/stderr";
const READS_AND_WRITES: &str = ": </dev/stdin && echo out >/dev/stdout && echo err >/dev/stderr";

/// Lists users with scripts that print `out` and `err`. After `su`, a terminal can only be reopened for writing.
fn cases(has_terminal: bool) -> [(Option<String>, String); 2] {
    let after_su = if has_terminal { WRITES } else { READS_AND_WRITES };
    [(Some("web".into()), READS_AND_WRITES.into()), (None, format!("su web -c '{after_su}'"))]
}

fn sorted_words(text: &str) -> Vec<&str> {
    let mut words: Vec<&str> = text.split_whitespace().collect();
    words.sort_unstable();
    words
}

#[test]
fn the_main_process_reopens_its_streams_as_any_user() {
    let node = Node::new();
    for request in user_modes() {
        for has_terminal in [false, true] {
            for (user, text) in cases(has_terminal) {
                let mut request = request(&text);
                (request.container.user, request.container.tty) = (user, has_terminal);
                let (code, output) = node.run(&request);
                assert_eq!((code, sorted_words(&output)), (0, vec!["err", "out"]), "{text}, {has_terminal}");
            }
        }
    }
}

#[test]
fn an_exec_process_reopens_its_streams_as_any_user() {
    for request in user_modes() {
        let sleeper = Sleeper::of(Node::new(), &request("exec sleep 1000000"));
        for terminal in [None, Some(TerminalSize::default())] {
            for (user, text) in cases(terminal.is_some()) {
                let (code, stdout, stderr) = sleeper.run(ExecSpec { user, terminal, ..script(&text) });
                let output = stdout + &stderr;
                assert_eq!((code, sorted_words(&output)), (0, vec!["err", "out"]), "{text}, {terminal:?}");
            }
        }
    }
}

#[test]
fn other_users_cannot_read_a_terminal() {
    let mut request = Request::script("su web -c 'cat /dev/pts/0'");
    request.container.tty = true;
    let (_, output) = Node::new().run(&request);
    assert!(output.contains("Permission denied"), "{output}");
}
