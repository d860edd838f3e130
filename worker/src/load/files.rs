//! The history files: `load/DAY` in the data directory, where `DAY` counts UTC days since 1970. All I/O blocks.

use proto::model::load::RETENTION_MS;
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    ops::RangeInclusive,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::SystemTime,
};
use worker_core::load::record::Record;

const DAY_MS: i64 = 86_400_000;
/// Enough for a day of records with the most services and routes, unless routes have very long names.
const FILE_BYTES_MAX: u64 = 40 << 20;
/// Today and the days of the retention period.
const FILES_MAX: usize = (RETENTION_MS / DAY_MS) as usize + 1;

/// Returns the directory of a node's load history.
pub fn load_history_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("load")
}

/// The files in that directory.
pub(super) struct HistoryFiles(PathBuf);

impl HistoryFiles {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self(load_history_dir(data_dir))
    }

    /// Appends a record, without syncing it, and removes expired files.
    pub(super) fn append(&self, record: Record) -> io::Result<()> {
        let day = record.at / DAY_MS;
        if !self.0.exists() {
            DirBuilder::new().mode(0o700).create(&self.0)?;
        }
        self.expire(day)?;
        let mut file = OpenOptions::new().create(true).append(true).open(self.path(day))?;
        let line = record.encode();
        if file.metadata()?.len() + line.len() as u64 > FILE_BYTES_MAX {
            return Err(ErrorKind::FileTooLarge.into());
        }
        file.write_all(line.as_bytes())
    }

    /// Returns the time of the last write.
    pub(super) fn modified(&self) -> Option<SystemTime> {
        fs::read_dir(&self.0).ok()?.filter_map(|entry| entry.ok()?.metadata().ok()?.modified().ok()).max()
    }

    /// Visits the intact records in a range of Unix milliseconds.
    pub(super) fn read(&self, range: RangeInclusive<i64>, visit: &mut dyn FnMut(&Record)) -> io::Result<()> {
        for day in range.start() / DAY_MS..=range.end() / DAY_MS {
            let file = match File::open(self.path(day)) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                opened => opened?,
            };
            for line in BufReader::new(file.take(FILE_BYTES_MAX)).split(b'\n') {
                if let Some(record) = Record::decode(&line?, &range) {
                    visit(&record);
                }
            }
        }
        Ok(())
    }

    /// Removes old files. Files of future days go only if there are too many, because the clock may be wrong after a boot.
    fn expire(&self, today: i64) -> io::Result<()> {
        let mut days = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            let day = entry?.file_name().to_str().and_then(|name| name.parse::<i64>().ok());
            days.extend(day.filter(|day| *day != today));
        }
        days.sort_by_key(|day: &i64| day.abs_diff(today));
        for (rank, day) in days.into_iter().enumerate() {
            if day < today - RETENTION_MS / DAY_MS || rank + 1 >= FILES_MAX {
                fs::remove_file(self.path(day))?;
            }
        }
        Ok(())
    }

    fn path(&self, day: i64) -> PathBuf {
        self.0.join(day.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(files: &HistoryFiles, day: i64) -> io::Result<()> {
        files.append(Record { at: day * DAY_MS, ..Record::default() })
    }

    fn days(files: &HistoryFiles) -> Vec<i64> {
        let mut days = Vec::new();
        files.read(0..=40 * DAY_MS, &mut |record| days.push(record.at / DAY_MS)).unwrap();
        days
    }

    #[test]
    fn a_week_is_kept_in_at_most_eight_files() {
        let directory = tempfile::tempdir().unwrap();
        let files = HistoryFiles::new(directory.path());
        (10..20).for_each(|day| append(&files, day).unwrap());
        assert_eq!(days(&files), [12, 13, 14, 15, 16, 17, 18, 19]);
        append(&files, 0).unwrap();
        assert_eq!(days(&files).len(), FILES_MAX);
        append(&files, 25).unwrap();
        assert_eq!(days(&files), [18, 25]);
    }

    #[test]
    fn a_torn_file_takes_more_records_and_a_full_one_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let files = HistoryFiles::new(directory.path());
        (0..2).for_each(|_| append(&files, 1).unwrap());
        let file = OpenOptions::new().write(true).open(files.path(1)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 5).unwrap();
        append(&files, 1).unwrap();
        assert_eq!(days(&files), [1, 1]);
        file.set_len(FILE_BYTES_MAX).unwrap();
        assert_eq!(append(&files, 1).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
