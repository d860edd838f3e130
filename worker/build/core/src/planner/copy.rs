//! The `COPY` and `ADD` instructions.

use super::{evaluator::Evaluator, expand::Syntax, state::State};
use crate::{
    diagnostic::{printable, quote},
    dockerfile::{
        ast::{CopyCommand, Heredoc, Word},
        checks::Rule,
    },
    mode::Chmod,
    plan::{CopyFiles, CopySource, Operation, Source},
    remote::{GitUrl, is_git_url, is_http_url, redact},
};

impl Evaluator<'_> {
    pub(super) fn copy(
        &mut self,
        stage: usize,
        state: &State,
        copy: &CopyCommand,
    ) -> Option<(String, Option<Operation>)> {
        // Every part is evaluated before the first `?`, so that each reports its errors.
        let from =
            copy.from.as_ref().map_or(Some(Source::Context(String::new())), |from| self.source(from, stage));
        let chown = self.flag(state, copy.chown.as_ref(), check_chown);
        let chmod = self.flag(state, copy.chmod.as_ref(), |mode| Chmod::parse(mode).map(drop));
        let checksum =
            self.flag(state, copy.checksum.as_ref(), |_| match copy.paths.len() + copy.heredocs.len() {
                1 if copy.heredocs.is_empty() => Ok(()),
                _ => Err("`--checksum` needs exactly one URL as the source: split the instruction".into()),
            });
        let excludes = self.words(state, &copy.excludes);
        let paths = self.words(state, &copy.paths);
        let inline: Vec<_> = copy.heredocs.iter().map(|heredoc| self.inline(state, heredoc)).collect();
        let written = self.word(state, &copy.destination)?;
        let (paths, checksum) = (paths?, checksum?);
        let mut sources = Vec::new();
        for (path, word) in paths.iter().zip(&copy.paths) {
            sources.push(match source(copy, path, checksum.as_deref()) {
                Ok(source) => Some(source),
                Err(message) => self.reject(word.position, message),
            });
        }
        let sources = sources.into_iter().chain(inline).collect::<Option<Vec<_>>>()?;
        let (chown, chmod) = (chown?, chmod?);

        let mut words = vec![if copy.is_add { "ADD" } else { "COPY" }.to_owned()];
        words.extend(copy.keeps_parents.then(|| "--parents".to_owned()));
        words.extend(chown.as_ref().map(|owner| format!("--chown={owner}")));
        words.extend(chmod.as_ref().map(|mode| format!("--chmod={mode}")));
        words.extend(paths.iter().map(|path| redact(path)));
        words.extend(copy.heredocs.iter().map(|heredoc| format!("<<{}", heredoc.name)));
        let created_by = format!("{} {written} # buildkit", words.join(" "));

        let mut destination = state.absolute(&written);
        if matches!(written.rsplit('/').next(), Some("" | "." | "..")) && destination != "/" {
            destination.push('/');
        }
        self.budget.spend(destination.len());
        let files = CopyFiles {
            from: from?,
            sources,
            destination,
            // The names in `--chown` are looked up in the earlier layers.
            is_linked: copy.is_linked && chown.is_none(),
            chown,
            chmod,
            keeps_parents: copy.keeps_parents,
            excludes: excludes?,
        };
        Some((created_by, Some(Operation::Copy(files))))
    }

    /// Expands and validates a flag. The inner `None` is a flag that is absent or empty.
    fn flag(
        &mut self,
        state: &State,
        word: Option<&Word>,
        validate: impl FnOnce(&str) -> Result<(), String>,
    ) -> Option<Option<String>> {
        let Some(word) = word else { return Some(None) };
        let value = self.word(state, word)?;
        if value.is_empty() {
            return Some(None);
        }
        match validate(&value) {
            Ok(()) => Some(Some(value)),
            Err(message) => self.reject(word.position, printable(&message, 400)),
        }
    }

    fn inline(&mut self, state: &State, heredoc: &Heredoc) -> Option<CopySource> {
        let (name, position) = (heredoc.name.clone(), heredoc.position);
        if name.contains('/') || name == "." || name == ".." {
            self.error(
                position,
                format!("the heredoc's name {} is not a file name: rename it", quote(&name)),
            );
            return None;
        }
        let mut text = heredoc.content();
        if !heredoc.is_quoted {
            let syntax = Syntax { escape: '\\', has_quotes: false };
            text = self.expand(state, &Word { text, position }, syntax, Rule::UndefinedVar)?;
        }
        self.budget.spend(text.len());
        Some(CopySource::Inline { name, content: text.into_bytes() })
    }
}

fn check_chown(owner: &str) -> Result<(), String> {
    if owner.matches(':').count() > 1 || owner == ":" {
        return Err(format!("invalid owner {} for `--chown`: use USER[:GROUP]", quote(owner)));
    }
    Ok(())
}

fn source(copy: &CopyCommand, path: &str, checksum: Option<&str>) -> Result<CopySource, String> {
    let is_hex = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let (is_git, is_http) = (is_git_url(path), is_http_url(path));
    if (is_git || is_http) && !copy.is_add {
        return Err(format!("COPY cannot fetch {}: use ADD", quote(&redact(path))));
    }
    if is_git {
        let git = GitUrl::parse(path)?;
        if checksum.zip(git.checksum.as_deref()).is_some_and(|(flag, query)| flag != query)
            || copy.keeps_git_dir.zip(git.keeps_git_dir).is_some_and(|(flag, query)| flag != query)
        {
            return Err("a flag of ADD conflicts with the same option in the Git URL: remove one".into());
        }
        let checksum = checksum.map(str::to_owned).or(git.checksum);
        if let Some(commit) = checksum.as_deref().filter(|commit| !is_hex(commit) || commit.len() > 64) {
            return Err(format!("invalid checksum {}: use a commit's hash in lowercase", quote(commit)));
        }
        let keeps_git_dir = copy.keeps_git_dir.or(git.keeps_git_dir).unwrap_or(false);
        return Ok(CopySource::Git { url: git.url, checksum, keeps_git_dir });
    }
    if is_http {
        let is_digest =
            |text: &str| text.strip_prefix("sha256:").is_some_and(|hex| hex.len() == 64 && is_hex(hex));
        if let Some(text) = checksum.filter(|text| !is_digest(text)) {
            return Err(format!(
                "invalid checksum {}: use `sha256:` and 64 lowercase hex digits",
                quote(text)
            ));
        }
        let (url, checksum) = (path.to_owned(), checksum.map(str::to_owned));
        return Ok(CopySource::Url { url, checksum, unpack: copy.unpack.unwrap_or(false) });
    }
    if checksum.is_some() {
        return Err(format!(
            "cannot verify the checksum of {}, which is not a URL: remove `--checksum`",
            quote(path)
        ));
    }
    Ok(CopySource::Path { pattern: path.to_owned(), unpack: copy.unpack.unwrap_or(copy.is_add) })
}
