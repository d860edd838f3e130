//! Describes the files and the config of an image as text, so that the results of two builders can be compared.

use anyhow::{Context, Result};
use flate2::read::GzDecoder;
use serde_json::Value;
use std::{collections::BTreeMap, fs::File, io::Read, path::Path};
use tar::{Archive, EntryType};
use tests::images::digest;

/// The longest content that is shown as text, in bytes.
const TEXT_MAX: usize = 400;

/// The result of applying all layers of an image.
pub struct Image {
    /// The index in `inodes` of each path. Hard links share one.
    paths: BTreeMap<String, usize>,
    /// The mode, owner, capabilities and content of each file.
    inodes: Vec<String>,
    config: Value,
}

impl Image {
    /// Reads an archive in the format of `docker save`.
    pub fn read(path: &Path) -> Result<Image> {
        let mut files = BTreeMap::new();
        for entry in Archive::new(File::open(path)?).entries()? {
            let (mut entry, mut bytes) = (entry?, Vec::new());
            entry.read_to_end(&mut bytes)?;
            files.insert(entry.path()?.display().to_string(), bytes);
        }
        let file =
            |name: &Value| name.as_str().and_then(|name| files.get(name)).context("the archive lacks a file");
        let manifest: Value = serde_json::from_slice(file(&Value::from("manifest.json"))?)?;
        let config = serde_json::from_slice(file(&manifest[0]["Config"])?)?;
        let mut image = Image { paths: BTreeMap::new(), inodes: Vec::new(), config };
        for layer in manifest[0]["Layers"].as_array().into_iter().flatten() {
            let bytes = file(layer)?.as_slice();
            if bytes.starts_with(&[0x1f, 0x8b]) {
                image.apply(GzDecoder::new(bytes))?;
            } else {
                image.apply(bytes)?;
            }
        }
        Ok(image)
    }

    fn apply(&mut self, layer: impl Read) -> Result<()> {
        let first_own = self.inodes.len();
        for entry in Archive::new(layer).entries()? {
            let mut entry = entry?;
            let path = absolute(&entry.path_bytes());
            let (parent, name) = path.rsplit_once('/').context("the path is absolute")?;
            if name == ".wh..wh..opq" {
                self.remove_below(parent, first_own);
            } else if let Some(name) = name.strip_prefix(".wh.") {
                self.paths.remove(&format!("{parent}/{name}"));
                self.remove_below(&format!("{parent}/{name}"), first_own);
            } else if entry.header().entry_type() == EntryType::Link {
                let target = absolute(&entry.link_name_bytes().unwrap_or_default());
                let inode =
                    *self.paths.get(&target).with_context(|| format!("{path} links to missing {target}"))?;
                self.paths.insert(path, inode);
            } else if path != "/" {
                if entry.header().entry_type() != EntryType::Directory {
                    self.remove_below(&path, first_own);
                }
                self.paths.insert(path, self.inodes.len());
                self.inodes.push(describe(&mut entry)?);
            }
        }
        Ok(())
    }

    /// Removes the files of lower layers from a directory.
    fn remove_below(&mut self, directory: &str, first_own: usize) {
        let prefix = format!("{directory}/");
        self.paths.retain(|path, inode| *inode >= first_own || !path.starts_with(&prefix));
    }

    /// Returns the differences of the files from those of `base`, and then the config. Times are omitted.
    ///
    /// If the image does not start from `base`, all its files are listed.
    pub fn listing(&self, base: &Image) -> Vec<String> {
        let first_layer = |image: &Image| image.config["rootfs"]["diff_ids"][0].clone();
        let has_base = first_layer(self) == first_layer(base);
        let mut first_names = BTreeMap::new();
        let mut lines = Vec::new();
        for (path, inode) in &self.paths {
            let first = *first_names.entry(*inode).or_insert(path);
            if first != path {
                lines.push(format!("{path} hard link to {first}"));
            } else if !has_base
                || base.paths.get(path).map(|inode| &base.inodes[*inode]) != Some(&self.inodes[*inode])
            {
                lines.push(format!("{path} {}", self.inodes[*inode]));
            }
        }
        let removed = base.paths.keys().filter(|path| has_base && !self.paths.contains_key(*path));
        lines.extend(removed.map(|path| format!("{path} removed")));
        let mut config: BTreeMap<String, Value> =
            self.config["config"].as_object().cloned().into_iter().flatten().collect();
        config.insert("Author".into(), self.config["author"].clone());
        // These describe the builder's last container, or matter only on Windows.
        config.retain(|key, value| {
            !["ArgsEscaped", "Hostname", "Image"].contains(&key.as_str()) && !is_empty(value)
        });
        for (key, mut value) in config {
            value.sort_all_objects();
            lines.push(format!("{key}: {value}"));
        }
        lines
    }
}

fn is_empty(value: &Value) -> bool {
    ["null", "false", "\"\"", "[]", "{}"].contains(&value.to_string().as_str())
}

fn absolute(path: &[u8]) -> String {
    let path = String::from_utf8_lossy(path);
    let parts: Vec<&str> = path.split('/').filter(|part| !["", "."].contains(part)).collect();
    format!("/{}", parts.join("/"))
}

fn describe(entry: &mut tar::Entry<'_, impl Read>) -> Result<String> {
    let header = entry.header().clone();
    // The fields are blank in the base image.
    let owner = format!("{}:{}", header.uid().unwrap_or(0), header.gid().unwrap_or(0));
    let mut text = format!("{:o} {owner}", header.mode().unwrap_or(0) & 0o7777);
    for extension in entry.pax_extensions()?.into_iter().flatten() {
        let extension = extension?;
        if extension.key_bytes() == b"SCHILY.xattr.security.capability" {
            text += &format!(" capabilities={}", hex::encode(extension.value_bytes()));
        }
    }
    let mut content = Vec::new();
    entry.read_to_end(&mut content)?;
    Ok(match header.entry_type() {
        EntryType::Directory => format!("{text} directory"),
        EntryType::Symlink => {
            format!("{owner} -> {}", String::from_utf8_lossy(&entry.link_name_bytes().unwrap_or_default()))
        }
        EntryType::Regular => match std::str::from_utf8(&content) {
            Ok(content) if content.len() <= TEXT_MAX => format!("{text} {content:?}"),
            _ => format!("{text} sha256:{}", digest(&content)),
        },
        other => format!("{text} {other:?}"),
    })
}
