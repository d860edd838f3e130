//! Describes the named volumes for the leader's records.

use super::{
    DATA, REMOVING, Volumes, disk_mark, host_directories::HIDDEN_PREFIX, import_mark::ImportMark, link,
    local, record::Record,
};
use proto::{
    model::{mount_options::ANONYMOUS_LABEL, stack::stack_of},
    wire::{DataContents, VolumeReport},
};
use std::{
    collections::BTreeMap,
    fs,
    io::{self, ErrorKind},
    path::Path,
};

impl Volumes {
    /// Reports the volumes in the data directory, except anonymous ones. An unreadable volume counts as data. Blocking.
    pub(crate) fn report(&self) -> io::Result<Vec<VolumeReport>> {
        Ok(self.unwritten.check(&self.named, self.plain_reports()?))
    }

    /// Returns whether a volume that was last reported as unwritten may have been written since. Does not block.
    pub(crate) fn is_report_stale(&self) -> bool {
        self.unwritten.may_have_changed()
    }

    /// Counts the files of an image as data, and leaves the watch alone: only a report to the leader may reset it.
    fn plain_reports(&self) -> io::Result<Vec<VolumeReport>> {
        if is_missing(&self.named) {
            return Ok(Vec::new());
        }
        let entries = fs::read_dir(&self.named)?;
        entries.filter_map(|entry| entry.map(|entry| report(&entry.path())).transpose()).collect()
    }

    /// Measures the reported volumes that keep their data here. Blocking, and slow.
    pub(crate) fn sizes(&self) -> BTreeMap<String, u64> {
        let local =
            self.plain_reports().into_iter().flatten().filter(|it| it.contents() != DataContents::External);
        let measure = |name: String| link::size(&self.named.join(&name).join(DATA)).map(|size| (name, size));
        local.filter_map(|volume| measure(volume.name)).collect()
    }
}

fn report(dir: &Path) -> Option<VolumeReport> {
    // A concurrent import or rejected removal renames the content back and forth.
    if [DATA, REMOVING, DATA].iter().all(|content| is_missing(&dir.join(content))) {
        return None;
    }
    let name = dir.file_name()?.to_str().filter(|name| !name.starts_with(HIDDEN_PREFIX))?;
    let record = Record::read(dir);
    let contents = match &record {
        Ok(record) if record.labels.contains_key(ANONYMOUS_LABEL) => return None,
        Ok(record) if record.device.is_some() || record.plugin.is_some() => DataContents::External,
        Ok(_) if link::is_link(&dir.join(DATA)) => DataContents::Data,
        Ok(_) if disk_mark::check(dir).is_err() => DataContents::Data,
        Ok(_) if local::is_empty(&dir.join(DATA)).unwrap_or(false) => DataContents::Empty,
        _ => DataContents::Data,
    };
    let (mark, labels) = (ImportMark::read(dir), record.unwrap_or_default().labels);
    let stack = mark.as_ref().and_then(|mark| mark.stack.as_deref()).or(stack_of(&labels));
    Some(VolumeReport {
        name: name.to_owned(),
        contents: contents.into(),
        stack: stack.unwrap_or_default().to_owned(),
        imported_at: mark.as_ref().map(|mark| mark.at),
        host_contents: None,
    })
}

pub(super) fn is_missing(path: &Path) -> bool {
    fs::symlink_metadata(path)
        .is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NamedVolumes;
    use proto::model::{VolumeOptions, anonymous_volumes::KEPT_LABEL, stack::STACK_LABEL};

    #[test]
    fn a_report_has_the_contents_and_stack_of_each_named_volume() {
        let dir = tempfile::tempdir().unwrap();
        let volumes = NamedVolumes::new(dir.path());
        let create = |name: &str, label: &str| {
            let labels = [(label.to_owned(), "shop".to_owned())].into();
            volumes.create(name, &VolumeOptions { labels, ..Default::default() }).unwrap().data
        };
        create("anonymous", ANONYMOUS_LABEL);
        create("empty", "team");
        fs::write(create("full", STACK_LABEL).join("rows"), "").unwrap();
        fs::write(create("corrupt", "team").with_file_name("volume.json"), "{").unwrap();
        let describe = |it: &VolumeReport| format!("{}:{:?}:{}", it.name, it.contents(), it.stack);
        let mut reported: Vec<_> = volumes.0.report().unwrap().iter().map(describe).collect();
        reported.sort();
        assert_eq!(reported, ["corrupt:Data:", "empty:Empty:", "full:Data:shop"]);
    }

    #[test]
    fn only_the_first_write_to_a_kept_anonymous_volume_makes_the_report_stale() {
        let dir = tempfile::tempdir().unwrap();
        let named = NamedVolumes::new(dir.path());
        let labels = [(KEPT_LABEL.to_owned(), "image".to_owned())].into();
        let data = named.create("kept", &VolumeOptions { labels, ..Default::default() }).unwrap().data;
        fs::create_dir(data.join("nested")).unwrap();
        fs::write(data.with_file_name(".unwritten"), r#"{"count":0,"sizes":0,"times":0}"#).unwrap();
        for (contents, is_stale) in [(DataContents::Empty, true), (DataContents::Data, false)] {
            assert_eq!(named.0.report().unwrap()[0].contents(), contents);
            assert!(!named.0.is_report_stale());
            fs::write(data.join("nested/rows"), "1").unwrap();
            named.0.sizes();
            assert_eq!(named.0.is_report_stale(), is_stale);
        }
    }
}
