//! Writes a log and keeps it within its limits.

use super::{
    files,
    line::{LogEntry, Stream},
    spool::Spool,
};
use jiff::Timestamp;
use proto::model::log::LogConfig;
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// So many bytes wait at most, and a line: each container's shim has the room for them.
const WAITING_BYTES_MAX: usize = 64 << 10;

/// The file a container's output goes to, and the limits.
///
/// Lines are written together, as many as came at once: a call for each would cost more than all the rest.
pub(crate) struct LogWriter {
    folder: PathBuf,
    limits: LogConfig,
    /// A JSON object that every line has.
    attributes: Option<String>,
    number: u64,
    file: File,
    written: u64,
    /// Lines that are still to be written.
    waiting: Vec<u8>,
    /// When they came.
    time: Option<String>,
    /// Whether the last line may be incomplete, after a write that failed.
    torn: bool,
    failure: Option<io::Error>,
    spool: Option<Spool>,
}

impl LogWriter {
    /// Opens the log in a directory, and appends to what earlier runs wrote.
    pub fn create(folder: PathBuf, limits: LogConfig, attributes: Option<String>) -> io::Result<Self> {
        let number = files::numbers(&folder)?.pop().unwrap_or(1);
        let file = new_file(&folder, number)?;
        let written = file.metadata()?.len();
        // A power failure may have cut the last line short.
        let mut last = *b"\n";
        if written > 0 {
            file.read_exact_at(&mut last, written - 1)?;
        }
        let (waiting, time) = (Vec::new(), None);
        Ok(Self {
            folder,
            limits,
            attributes,
            number,
            file,
            written,
            waiting,
            time,
            torn: last[0] != b'\n',
            failure: None,
            spool: None,
        })
    }

    /// Offers rotated files to a spool before it removes them.
    pub fn with_spool(self, spool: Option<Spool>) -> Self {
        Self { spool, ..self }
    }

    /// Adds an entry, to be written by [`LogWriter::flush`] at the latest.
    pub fn write(&mut self, stream: Stream, text: &[u8]) {
        let time = self.time.get_or_insert_with(|| Timestamp::now().to_string());
        let before = self.waiting.len();
        LogEntry::encode(&mut self.waiting, time, stream, self.attributes.as_deref(), text);
        let size = self.written + self.waiting.len() as u64;
        // A line that is too long for any file gets one of its own.
        if size > self.limits.max_size_bytes && self.written + before as u64 > 0 {
            let line = self.waiting.split_off(before);
            self.write_waiting();
            let rotated = self.rotate();
            if rotated.is_ok() {
                self.waiting = line;
            }
            self.note(rotated);
        }
        if self.waiting.len() > WAITING_BYTES_MAX {
            self.write_waiting();
        }
    }

    /// Writes what is still to be written. If that fails, as on a full disk, it is dropped and the container goes on: see
    /// [`LogWriter::failure`].
    pub fn flush(&mut self) {
        self.write_waiting();
        self.time = None;
    }

    /// The first failure, if entries were dropped.
    pub fn failure(&self) -> Option<&io::Error> {
        self.failure.as_ref()
    }

    fn write_waiting(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        if self.torn {
            self.waiting.insert(0, b'\n');
        }
        let written = self.file.write_all(&self.waiting);
        self.written += self.waiting.len() as u64;
        self.torn = written.is_err();
        self.note(written);
        self.waiting.clear();
    }

    fn note(&mut self, outcome: io::Result<()>) {
        if let Err(error) = outcome {
            self.failure.get_or_insert(error);
        }
    }

    /// Starts a new file, and archives or removes those over the limit.
    fn rotate(&mut self) -> io::Result<()> {
        self.file = new_file(&self.folder, self.number + 1)?;
        self.number += 1;
        self.written = 0;
        self.torn = false;
        let kept = u64::from(self.limits.max_files.max(1));
        for old in files::numbers(&self.folder)?.into_iter().filter(|old| old + kept <= self.number) {
            let path = files::path(&self.folder, old);
            if !self.spool.as_ref().is_some_and(|it| it.accept(&path, old, self.limits.max_size_bytes)) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

fn new_file(folder: &Path, number: u64) -> io::Result<File> {
    OpenOptions::new().read(true).append(true).create(true).open(files::path(folder, number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_so_many_files_of_such_a_size_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let limits = LogConfig { max_size_bytes: 200, max_files: 3, ..Default::default() };
        let mut writer = LogWriter::create(folder.path().into(), limits, None).unwrap();
        for number in 0..50 {
            writer.write(Stream::Stdout, format!("line {number}\n").as_bytes());
            if number % 7 == 0 {
                writer.flush();
            }
        }
        writer.flush();
        assert!(writer.failure().is_none());
        let kept = files::numbers(folder.path()).unwrap();
        assert_eq!(kept.len(), 3);
        for number in kept {
            assert!(fs::metadata(files::path(folder.path(), number)).unwrap().len() <= 200);
        }
    }

    #[test]
    fn a_later_run_appends_to_the_newest_file_on_a_new_line() {
        let folder = tempfile::tempdir().unwrap();
        let newest = files::path(folder.path(), 7);
        fs::write(&newest, "{\"log\":\"to").unwrap();
        let mut writer = LogWriter::create(folder.path().into(), LogConfig::default(), None).unwrap();
        writer.write(Stream::Stdout, b"again\n");
        writer.flush();
        assert_eq!(files::numbers(folder.path()).unwrap(), [7]);
        let text = fs::read_to_string(newest).unwrap();
        assert!(text.lines().count() == 2 && text.contains("again"), "{text}");
    }

    #[test]
    fn a_log_that_can_not_be_written_does_not_stop_the_container() {
        let folder = tempfile::tempdir().unwrap();
        let limits = LogConfig { max_size_bytes: 1, max_files: 1, ..Default::default() };
        let mut writer = LogWriter::create(folder.path().into(), limits, None).unwrap();
        writer.write(Stream::Stdout, b"first\n");
        writer.flush();
        fs::remove_dir_all(folder.path()).unwrap();
        writer.write(Stream::Stdout, b"second\n");
        writer.flush();
        assert!(writer.failure().is_some());
    }
}
