//! An archive in a temporary directory, with the actions of shims.

use super::{Keeping, LogArchive, Source};
use jiff::Timestamp;
use proto::model::TaskId;
use std::{fs, io::Write, sync::Arc};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;
use worker_runtime::logs::file_path;

const SOURCE: &str = include_str!("golden/source-1.json");

/// Returns a line of a log file.
pub(crate) fn line(at_ms: i64, text: &str) -> String {
    let (text, time) =
        (serde_json::Value::from(format!("{text}\n")), Timestamp::from_millisecond(at_ms).unwrap());
    format!("{{\"log\":{text},\"stream\":\"stdout\",\"time\":\"{time}\"}}\n")
}

pub(crate) struct TestNode {
    data: TempDir,
    pub archive: Arc<LogArchive>,
}

impl TestNode {
    pub(crate) fn create() -> Self {
        let data = tempfile::tempdir().unwrap();
        Self { archive: Arc::new(LogArchive::new(data.path())), data }
    }

    /// Starts a task of the service `web`, which is a proxy if it has no stack.
    pub(crate) fn start(&self, id: u8, stack: &str) -> TaskId {
        let task = TaskId::from_bits(id.into());
        let mut source: Source = serde_json::from_str(SOURCE).unwrap();
        (source.task, source.stack, source.is_proxy) = (task, stack.to_owned(), stack.is_empty());
        self.archive.add_live(source, Keeping::Archived);
        fs::create_dir_all(self.archive.live_directory(task)).unwrap();
        fs::write(self.archive.directory.shim_marker(task), "").unwrap();
        task
    }

    pub(crate) fn write(&self, task: TaskId, number: u64, lines: &[(i64, &str)]) {
        self.append(task, number, &lines.iter().map(|(at_ms, text)| line(*at_ms, text)).collect::<String>());
    }

    pub(crate) fn append(&self, task: TaskId, number: u64, text: &str) {
        let path = file_path(&self.archive.live_directory(task), number);
        fs::File::options().create(true).append(true).open(path).unwrap().write_all(text.as_bytes()).unwrap();
    }

    pub(crate) fn rotate_out(&self, task: TaskId, number: u64) {
        let path = file_path(&self.archive.live_directory(task), number);
        fs::rename(path, self.archive.directory.spooled(task, number)).unwrap();
    }

    pub(crate) fn compress(&self) {
        assert!(self.archive.compress_spool(&CancellationToken::new()));
    }

    pub(crate) fn restart(&mut self) {
        self.archive = Arc::new(LogArchive::new(self.data.path()));
        self.archive.load();
    }

    /// Adds a task's directory of format 1, with a line at 1 s and one at 2 s.
    pub(crate) fn add_golden(&self) {
        let task = serde_json::from_str::<Source>(SOURCE).unwrap().task;
        let directory = self.data.path().join(format!("log-archive/{task}"));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("source.json"), SOURCE).unwrap();
        let segment = include_bytes!("golden/segment-1.json.zst");
        fs::write(directory.join("00000001_1000000000_2000000000.json.zst"), segment).unwrap();
    }
}
