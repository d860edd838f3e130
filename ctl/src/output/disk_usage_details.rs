//! The output of `system df --verbose`, with the sections of `docker system df --verbose`.

use super::{
    build_cache,
    containers::{self, Style},
    image,
    listing::{Format, Listing, Row, object, render},
    sizes,
    template::FormatError,
};
use docker_core::{container::parts::KnownContainer, filters::Filters};
use gotmpl::Value;
use proto::wire::{BuildCacheRecord, ContainerSize, ImageSummary, LocalVolume};
use std::collections::HashMap;

const IMAGES: Listing = Listing {
    table: "{{.Repository}}\t{{.Tag}}\t{{.ID}}\t{{.CreatedSince}}\t{{.Size}}\t{{.SharedSize}}\t{{.UniqueSize}}\t{{.Containers}}",
    ..image::LISTING
};
const CONTAINERS: Listing = Listing {
    table: "{{.ID}}\t{{.Image}}\t{{.Command}}\t{{.LocalVolumes}}\t{{.Size}}\t{{.RunningFor}}\t{{.Status}}\t{{.Names}}",
    ..containers::LISTING
};
const VOLUMES: Listing = Listing {
    fields: &[("Name", "VOLUME NAME"), ("Links", "LINKS"), ("Size", "SIZE")],
    table: "{{.Name}}\t{{.Links}}\t{{.Size}}",
    quiet: "{{.Name}}",
};
/// With `--format`, the output is one object that has a list for each section.
const SECTIONS: Listing = Listing { fields: &[], table: "", quiet: "" };

/// The objects that use a node's disk space.
#[derive(Debug, Default)]
pub struct Details {
    /// The images.
    pub images: Vec<ImageSummary>,
    /// The containers, in any state.
    pub containers: Vec<KnownContainer>,
    /// Their sizes, by ID.
    pub container_sizes: HashMap<String, ContainerSize>,
    /// The volumes.
    pub volumes: Vec<LocalVolume>,
    /// The sizes of the local ones in bytes, by name.
    pub volume_sizes: HashMap<String, u64>,
    /// The build cache records.
    pub build_cache: Vec<BuildCacheRecord>,
}

impl Details {
    /// Renders a table for each section, or else applies `format` to all sections.
    pub fn render(&self, format: Option<&str>, now_ms: i64) -> Result<String, FormatError> {
        let format = format.filter(|format| *format != "table");
        let shorten = format.is_none();
        let images = image::rows(self.images.clone(), &Filters::default(), shorten, now_ms);
        let cache = build_cache::rows(&self.build_cache, shorten, now_ms);
        let cache_heading = format!("Build cache usage: {}", build_cache::total_size(&self.build_cache));
        let sections = [
            ("Images", "Images space usage:", IMAGES, images),
            ("Containers", "Containers space usage:", CONTAINERS, self.container_rows(shorten, now_ms)),
            ("Volumes", "Local Volumes space usage:", VOLUMES, self.volume_rows()),
            ("BuildCache", cache_heading.as_str(), build_cache::LISTING, cache),
        ];
        if let Some(format) = format {
            let lists = sections
                .map(|(field, _, _, rows)| (field, Value::List(rows.into_iter().map(object).collect())));
            let format = if format == "json" { Format::Json } else { Format::Template(format.to_owned()) };
            return render(&SECTIONS, &format, vec![Row::from(lists)]);
        }
        let mut tables = Vec::new();
        for (_, heading, listing, rows) in sections {
            tables.push(format!(
                "{heading}\n\n{}",
                render(&listing, &Format::choose(&listing, None, false), rows)?
            ));
        }
        Ok(tables.join("\n"))
    }

    fn container_rows(&self, shorten: bool, now_ms: i64) -> Vec<Row> {
        // Without the size of the image, which the first section has.
        let writable =
            |(id, size): (&String, &ContainerSize)| (id.clone(), ContainerSize { root_bytes: 0, ..*size });
        let sizes: HashMap<_, _> = self.container_sizes.iter().map(writable).collect();
        containers::rows(&self.containers, &sizes, Style { shorten, docker_addresses: false }, now_ms)
    }

    fn volume_rows(&self) -> Vec<Row> {
        let row = |volume: &LocalVolume| {
            let size = self
                .volume_sizes
                .get(&volume.name)
                .map_or_else(|| "N/A".to_owned(), |bytes| sizes::decimal(*bytes));
            Row::from([
                ("Name", Value::from(volume.name.as_str())),
                ("Links", Value::from(volume.containers.to_string())),
                ("Size", Value::from(size)),
            ])
        };
        self.volumes.iter().map(row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_section_is_a_table_or_a_list_for_a_template() {
        let volume = |name: &str| LocalVolume { name: name.into(), containers: 2, ..Default::default() };
        let details = Details {
            volumes: vec![volume("db"), volume("remote")],
            volume_sizes: [("db".to_owned(), 3000)].into(),
            ..Default::default()
        };
        let text = details.render(None, 0).unwrap();
        let expected = "\
Local Volumes space usage:

VOLUME NAME   LINKS     SIZE
db            2         3kB
remote        2         N/A

Build cache usage: 0B
";
        assert!(text.starts_with("Images space usage:\n\nREPOSITORY") && text.contains(expected), "{text}");
        assert_eq!(details.render(Some("{{range .Volumes}}{{.Size}} {{end}}"), 0).unwrap(), "3kB N/A \n");
    }
}
