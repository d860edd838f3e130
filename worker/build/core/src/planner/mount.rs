//! The options of `RUN --mount`.

use super::{
    evaluator::{CACHE_NAMESPACE_ARG, Evaluator},
    state::{State, clean},
};
use crate::{
    diagnostic::{quote, suggest},
    dockerfile::{ast::Word, parse_bool},
    plan::{Access, Mount, Sharing, Source},
};
use proto::byte_size;
use std::collections::BTreeMap;

/// Each type of mount, with its options.
const TYPES: [(&str, &[&str]); 5] = [
    ("bind", &["target", "source", "from", "ro"]),
    ("cache", &["target", "id", "sharing", "source", "from", "ro", "mode", "uid", "gid"]),
    ("tmpfs", &["target", "size"]),
    ("secret", &["id", "source", "target", "env", "required", "ro", "mode", "uid", "gid"]),
    ("ssh", &["id", "target", "required", "ro", "mode", "uid", "gid"]),
];

/// The expanded options of one mount, by their main names.
#[derive(Default)]
struct MountOptions(BTreeMap<String, String>);

impl Evaluator<'_> {
    pub(super) fn mounts(&mut self, stage: usize, state: &State, flags: &[Word]) -> Option<Vec<Mount>> {
        let mut mounts: Vec<Option<Mount>> = Vec::new();
        let mut sockets = 0;
        for flag in flags {
            if !self.budget.spend(2 * state.string("WorkingDir").len()) {
                return None;
            }
            let mount = self.mount(stage, state, flag, sockets);
            sockets += usize::from(matches!(mount, Some(Mount::Ssh { .. })));
            mounts.push(mount);
        }
        mounts.into_iter().collect()
    }

    fn mount(&mut self, stage: usize, state: &State, flag: &Word, sockets: usize) -> Option<Mount> {
        let (mut options, mut from) = (MountOptions::default(), None);
        for field in split_fields(&flag.text) {
            let (key, value) = field.split_once('=').map_or((field.as_str(), None), |(k, v)| (k, Some(v)));
            let key = key.to_ascii_lowercase();
            let word = value.map(|text| Word { text: text.to_owned(), position: flag.position });
            let value = match word {
                Some(word) if key == "from" => {
                    if !word.text.is_empty() {
                        from = Some(self.source(&word, stage)?);
                    }
                    Some(word.text)
                }
                Some(word) => Some(self.word(state, &word)?),
                None => None,
            };
            if let Err(message) = options.add(&key, value) {
                return self.reject(flag.position, message);
            }
        }
        // A relative target depends on the base image's working directory.
        self.is_uncertain |= state.has_unknown_base
            && !state.has_workdir
            && options.target().is_some_and(|target| !target.starts_with('/') && clean(target) == "/");
        match options.into_mount(state, from, sockets) {
            Ok(mut mount) => {
                let namespace =
                    self.options.build_args.get(CACHE_NAMESPACE_ARG).filter(|name| !name.is_empty());
                if let (Mount::Cache { id, .. }, Some(namespace)) = (&mut mount, namespace) {
                    *id = format!("{namespace}/{id}");
                    return self.budget.spend(id.len()).then_some(mount);
                }
                Some(mount)
            }
            Err(message) => self.reject(flag.position, message),
        }
    }
}

impl MountOptions {
    fn add(&mut self, key: &str, value: Option<String>) -> Result<(), String> {
        let (name, value) = match key {
            "ro" | "readonly" | "rw" | "readwrite" | "required" => {
                let is_set = value.as_deref().map_or(Some(true), parse_bool);
                let is_set =
                    is_set.ok_or_else(|| format!("the mount option `{key}` must be true or false"))?;
                let name = if key == "required" { key } else { "ro" };
                (name, Some((is_set != matches!(key, "rw" | "readwrite")).to_string()))
            }
            "src" => ("source", value),
            "dst" | "destination" => ("target", value),
            _ => (key, value),
        };
        let value =
            value.ok_or_else(|| format!("the mount option {} has no value: write NAME=VALUE", quote(key)))?;
        self.0.insert(name.to_owned(), value);
        Ok(())
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the target, which defaults to the working directory except for secrets and SSH agents.
    fn target(&self) -> Option<&str> {
        let kind = self.get("type").unwrap_or_default().to_ascii_lowercase();
        self.get("target").or((kind != "secret" && kind != "ssh").then_some("."))
    }

    fn access(&self, default_mode: u32) -> Result<Access, String> {
        let number = |name: &str, radix: u32, max: u32, expected: &str| {
            let parsed = self.0.get(name).map(|text| {
                let number = u32::from_str_radix(text, radix).ok().filter(|&number| number <= max);
                number.ok_or_else(|| format!("invalid {name} {} of a mount: use {expected}", quote(text)))
            });
            parsed.transpose()
        };
        Ok(Access {
            uid: number("uid", 10, u32::MAX - 1, "a numeric ID")?.unwrap_or(0),
            gid: number("gid", 10, u32::MAX - 1, "a numeric ID")?.unwrap_or(0),
            mode: number("mode", 8, 0o7777, "an octal number up to 7777")?.unwrap_or(default_mode),
        })
    }

    /// `sockets` is the number of SSH mounts before this one.
    fn into_mount(mut self, state: &State, from: Option<Source>, sockets: usize) -> Result<Mount, String> {
        let target = self.target().map(|target| state.absolute(target));
        let kind = self.0.remove("type").map_or("bind".into(), |kind| kind.to_ascii_lowercase());
        let Some((kind, known)) = TYPES.into_iter().find(|(name, _)| *name == kind) else {
            let next = suggest(&kind, &TYPES.map(|(name, _)| name));
            return Err(format!("unknown mount type {}: {next}", quote(&kind)));
        };
        let is_default = |name: &str, value: &str| name == "ro" && value == "false";
        if let Some((name, _)) =
            self.0.iter().find(|(name, value)| !known.contains(&name.as_str()) && !is_default(name, value))
        {
            let next = suggest(name, &[known, &["type"][..]].concat());
            return Err(format!("a mount of type {kind} has no option {}: {next}", quote(name)));
        }
        if target.as_deref() == Some("/") {
            return Err("cannot mount over `/`: use another target, or set WORKDIR first".into());
        }
        let path = || target.clone().unwrap_or_default();
        let source = clean(self.get("source").unwrap_or_default());
        let is_required = self.get("required") == Some("true");
        Ok(match kind {
            "bind" => Mount::Bind {
                from: from.unwrap_or(Source::Context(String::new())),
                source,
                target: path(),
                is_writable: self.get("ro") == Some("false"),
            },
            "cache" => Mount::Cache {
                id: self.get("id").map_or_else(path, str::to_owned),
                target: path(),
                is_writable: self.get("ro") != Some("true"),
                sharing: match self.get("sharing").unwrap_or("shared").to_ascii_lowercase().as_str() {
                    "shared" => Sharing::Shared,
                    "private" => Sharing::Private,
                    "locked" => Sharing::Locked,
                    other => {
                        let next = suggest(other, &["shared", "private", "locked"]);
                        return Err(format!("unknown sharing mode {}: {next}", quote(other)));
                    }
                },
                source: if from.is_some() { source } else { "/".into() },
                from: from.unwrap_or(Source::Scratch),
                access: self.access(0o755)?,
            },
            "tmpfs" => {
                let size = self.get("size").map(|text| {
                    byte_size::parse_lenient(text).filter(|&size| i64::try_from(size).is_ok()).ok_or_else(
                        || format!("invalid size {}: use bytes, or a unit as in 64m", quote(text)),
                    )
                });
                Mount::Tmpfs { target: path(), size_bytes: size.transpose()?.filter(|&size| size > 0) }
            }
            "secret" => {
                let base_name = |path: &str| clean(path).rsplit('/').next().unwrap_or_default().to_owned();
                let id = match (self.get("id"), self.get("source"), &target) {
                    (Some(_), Some(_), _) => {
                        return Err("a secret has both `id` and `source`: remove `source`".into());
                    }
                    (Some(id), ..) | (_, Some(id), _) => id.to_owned(),
                    (None, None, Some(target)) => base_name(target),
                    (None, None, None) => return Err("a secret mount needs an ID: add `id=NAME`".into()),
                };
                let env = self.get("env").map(str::to_owned);
                let target =
                    target.or_else(|| env.is_none().then(|| format!("/run/secrets/{}", base_name(&id))));
                Mount::Secret { id, target, env, is_required, access: self.access(0o400)? }
            }
            _ => Mount::Ssh {
                id: self.get("id").unwrap_or("default").to_owned(),
                target: target.unwrap_or_else(|| format!("/run/buildkit/ssh_agent.{sockets}")),
                is_required,
                access: self.access(0o600)?,
            },
        })
    }
}

/// Splits a CSV record, whose fields may be in double quotes.
fn split_fields(record: &str) -> Vec<String> {
    let (mut fields, mut field, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut chars = record.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => field.push('"'),
            '"' if is_quoted || field.is_empty() => is_quoted = !is_quoted,
            ',' if !is_quoted => fields.push(std::mem::take(&mut field)),
            _ => field.push(c),
        }
    }
    fields.push(field);
    fields
}
