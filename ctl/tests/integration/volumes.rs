//! Snapshots, restores and moves: leader changes, Ctrl-C and broken streams.

use crate::{
    fake::{Fake, Script},
    fake_volumes::VolumeScript,
};
use proto::wire::{VolumeOperation, VolumeSnapshotChunk};
use std::{fs, process::Stdio};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
};
use tonic::Status;

fn copying(kind: &str) -> VolumeOperation {
    VolumeOperation {
        id: "1".into(),
        kind: kind.into(),
        volumes: vec!["db".into()],
        step: "copying".into(),
        ..Default::default()
    }
}

fn start(volumes: VolumeScript) -> Fake {
    Fake::start(Script { volumes, ..Default::default() })
}

#[tokio::test]
async fn a_snapshot_is_started_once_and_awaited_across_an_election() {
    let running = || copying("snapshot");
    let done = VolumeOperation { is_finished: true, snapshot: "4f1c".into(), ..running() };
    let polls = [Ok(running()), Err(Status::unavailable("no leader")), Ok(running()), Ok(done)].into();
    let fake = start(VolumeScript { operation: running(), polls, ..Default::default() });
    let ran = fake.shoal(&["volume", "snapshot", "create", "db"]).await;
    assert_eq!((ran.status, ran.stdout.as_str(), ran.stderr.as_str()), (0, "4f1c\n", "db: copying\n"));
    assert_eq!(fake.script().calls, ["start_volume_operation"]);
}

#[tokio::test]
async fn ctrl_c_cancels_a_move_and_reports_the_outcome() {
    let fake = start(VolumeScript { operation: copying("move"), ..Default::default() });
    let mut child = fake.command(&["volume", "move", "db", "w2"]).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "db: copying");
    let kill = format!("kill -INT {}", child.id().unwrap());
    assert!(Command::new("sh").args(["-c", &kill]).status().await.unwrap().success());
    assert!(lines.next_line().await.unwrap().unwrap().starts_with("Canceling the move of volume db"));
    let error = lines.next_line().await.unwrap().unwrap();
    assert_eq!(error, "shoal: error: interrupted: the move of volume db failed: it was canceled");
    assert_eq!(child.wait().await.unwrap().code(), Some(130));
}

#[tokio::test]
async fn an_incomplete_download_keeps_the_previous_file() {
    let chunk = |text: &str| Ok(VolumeSnapshotChunk { data: text.as_bytes().to_vec(), ..Default::default() });
    let (fake, directory) = (start(VolumeScript::default()), tempfile::tempdir().unwrap());
    let path = directory.path().join("db.sql");
    for (chunks, status) in
        [(vec![chunk("a"), chunk("b")], 0), (vec![chunk("c"), Err(Status::data_loss("damaged"))], 1)]
    {
        fake.script().volumes.chunks = chunks;
        let ran = fake.shoal(&["volume", "restore", "-o", path.to_str().unwrap(), "db"]).await;
        assert_eq!((ran.status, fs::read_to_string(&path).unwrap().as_str()), (status, "ab"), "{ran:?}");
    }
}
