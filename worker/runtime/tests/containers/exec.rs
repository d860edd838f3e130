//! Programs that are run in a container beside its own.

use crate::support::{DEADLINE, Node, Request, all, until, wait};
use proto::model::{Signal, TaskId};
use std::{future::Future, time::Duration};
use tokio::{io::AsyncWriteExt, time::timeout};
use worker_core::oci_spec::exec::{ExecSpec, TerminalSize};
use worker_runtime::{ExecError, Program};

/// A container that sleeps.
pub struct Sleeper {
    pub node: Node,
    pub task: TaskId,
    runtime: tokio::runtime::Runtime,
}

impl Sleeper {
    fn new() -> Self {
        Self::of(Node::new(), &Request::command(&["sleep", "1000000"]))
    }

    /// A container of a test's own, which goes on until the test is over.
    pub fn of(node: Node, request: &Request) -> Self {
        node.start(request).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        Self { node, task: request.task, runtime }
    }

    pub fn within<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(async { timeout(DEADLINE, work).await }).expect("it comes to an end")
    }

    pub fn exec(&self, spec: ExecSpec) -> Result<Program, ExecError> {
        self.within(self.node.runtime.exec(self.task, spec, false))
    }

    /// Runs something without input: its exit code and both its outputs.
    pub fn run(&self, spec: ExecSpec) -> (i32, String, String) {
        let mut program = self.exec(spec).unwrap();
        drop(program.stdin);
        self.within(async {
            let stderr = async {
                match &mut program.stderr {
                    Some(stderr) => all(stderr).await,
                    None => String::new(),
                }
            };
            let (stdout, stderr, code) = tokio::join!(all(&mut program.stdout), stderr, program.end.code());
            (code.unwrap(), stdout, stderr)
        })
    }

    fn refusal(&self, spec: ExecSpec) -> (String, i32) {
        match self.exec(spec) {
            Err(ExecError::NotStarted { reason, code }) => (reason, code),
            other => panic!("{other:?}"),
        }
    }
}

pub fn script(script: &str) -> ExecSpec {
    ExecSpec { args: ["sh", "-c", script].map(str::to_owned).into(), ..ExecSpec::default() }
}

#[test]
fn a_program_runs_as_it_is_asked_for_and_its_outputs_are_kept_apart() {
    let sleeper = Sleeper::new();
    let spec = ExecSpec {
        user: Some("web".into()),
        workdir: Some("/tmp".into()),
        env: vec!["WORD=hello".into()],
        ..script("echo $WORD $(id -u):$(id -g) $(pwd) $HOME; echo trouble >&2; exit 7")
    };
    let expected = (7, "hello 101:102 /tmp /srv\n".to_owned(), "trouble\n".to_owned());
    assert_eq!(sleeper.run(spec), expected);
    let nobody = ExecSpec { user: Some("nobody".into()), ..script("true") };
    let (reason, code) = sleeper.refusal(nobody);
    assert!(reason.contains("user `nobody` not found") && code == 126, "{code}: {reason}");
}

#[test]
fn a_program_beside_the_containers_own_may_do_no_more_than_that_one() {
    let rights = "grep -E '^(Cap|NoNewPrivs|Seccomp)' /proc/self/status";
    let request = Request::script(&format!("{rights} >/tmp/own; exec sleep 1000000"));
    let sleeper = Sleeper::of(Node::new(), &request);
    until("its own rights", || sleeper.run(script("cat /tmp/own")).1.contains("Seccomp_filters"));
    let own = sleeper.run(script("cat /tmp/own")).1;
    assert!(own.contains("Seccomp:\t2\n"), "{own}");
    assert_eq!(sleeper.run(script(rights)).1, own);
    let web = ExecSpec { user: Some("web".into()), ..script(rights) };
    let filtered = |line: &&str| line.starts_with("Seccomp") || line.starts_with("CapBnd");
    let (lines, expected) = (sleeper.run(web).1, own);
    assert_eq!(
        lines.lines().filter(filtered).collect::<Vec<_>>(),
        expected.lines().filter(filtered).collect::<Vec<_>>()
    );
    assert!(lines.contains("CapEff:\t0000000000000000\n"), "{lines}");
}

#[test]
fn all_input_gets_there_and_all_output_comes_back_at_the_pace_of_the_reader() {
    const BYTES: usize = 20 << 20;
    let sleeper = Sleeper::new();
    let Program { mut stdin, mut stdout, stderr, mut end, remote: _remote, .. } =
        sleeper.exec(script("cat; echo end >&2")).unwrap();
    let mut stderr = stderr.unwrap();
    sleeper.within(async {
        let write = async {
            let chunk = [b'x'; 99_991];
            let mut left = BYTES;
            while left > 0 {
                let now = left.min(chunk.len());
                stdin.write_all(&chunk[..now]).await.unwrap();
                left -= now;
            }
            drop(stdin);
        };
        let (text, said, (), code) = tokio::join!(all(&mut stdout), all(&mut stderr), write, end.code());
        assert_eq!((text.len(), said.as_str(), code.unwrap()), (BYTES, "end\n", 0));
    });
}

#[test]
fn a_missing_program_and_one_that_is_none_have_a_shells_exit_codes() {
    let sleeper = Sleeper::new();
    let command = |word: &str| ExecSpec { args: vec![word.into()], ..ExecSpec::default() };
    assert_eq!(sleeper.refusal(command("nothing")).1, 127);
    assert_eq!(sleeper.refusal(command("/bin/nothing")).1, 127);
    assert_eq!(sleeper.refusal(command("/bin/plain")).1, 126);
}

#[test]
fn a_program_with_a_terminal_finds_it_as_large_as_it_is_to_be_and_hears_of_changes() {
    let sleeper = Sleeper::new();
    let terminal = Some(TerminalSize { columns: 111, rows: 33 });
    let watches = "stty size; trap 'stty size; exit 3' WINCH; echo ready; while true; do sleep 0.05; done";
    let mut program = sleeper.exec(ExecSpec { terminal, ..script(watches) }).unwrap();
    assert!(program.stderr.is_none());
    sleeper.within(async {
        let (mut said, mut chunk) = (String::new(), [0; 1024]);
        while !said.contains("ready\r\n") {
            let length = program.stdout.read(&mut chunk).await.unwrap();
            said.push_str(std::str::from_utf8(&chunk[..length]).unwrap());
        }
        assert_eq!(said, "33 111\r\nready\r\n");
        program.remote.resize(TerminalSize { columns: 80, rows: 24 }).unwrap();
        assert_eq!(
            (all(&mut program.stdout).await.as_str(), program.end.code().await.unwrap()),
            ("24 80\r\n", 3)
        );
    });
}

#[test]
fn signals_reach_a_program_and_it_goes_on_when_nobody_listens_unless_it_is_tied() {
    let sleeper = Sleeper::new();
    let mut program =
        sleeper.exec(script("trap 'exit 5' USR1; echo ready; while true; do sleep 0.05; done")).unwrap();
    sleeper.within(async {
        assert!(program.stdout.read(&mut [0; 64]).await.unwrap() > 0);
        program.remote.signal(Signal::try_from(10).unwrap()).await;
        assert_eq!(program.end.code().await.unwrap(), 5);
    });
    let is_alive = |pid: u32| std::path::Path::new(&format!("/proc/{pid}/root/bin")).exists();
    let free = sleeper.exec(script("sleep 1000000")).unwrap().pid;
    let tied =
        sleeper.within(sleeper.node.runtime.exec(sleeper.task, script("sleep 1000000"), true)).unwrap().pid;
    until("the end of the tied program", || !is_alive(tied));
    assert!(is_alive(free));
}

#[test]
fn a_probe_is_ended_in_time_and_a_container_that_ended_can_not_be_entered() {
    let sleeper = Sleeper::new();
    let args = |script: &str| ["sh", "-c", script].map(str::to_owned).to_vec();
    let probe =
        |text: &str, limit| sleeper.within(sleeper.node.runtime.probe(sleeper.task, args(text), limit));
    let answered = probe("echo fine; echo well >&2; exit 2", DEADLINE).unwrap();
    assert_eq!(answered.code, Some(2));
    assert_eq!(answered.output.len(), "fine\nwell\n".len());
    assert_eq!(probe("echo slow; sleep 1000000", Duration::from_secs(1)).unwrap().code, None);
    let Some(worker_runtime::ContainerPresence::Running(running)) =
        sleeper.node.runtime.find(sleeper.task).unwrap()
    else {
        panic!("it runs")
    };
    running.kill().unwrap();
    wait(&running);
    let refused = probe("true", DEADLINE).unwrap_err();
    assert!(matches!(refused, ExecError::Ended | ExecError::Container(_)), "{refused:?}");
}
