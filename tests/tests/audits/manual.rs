//! Checks the links, size and wording of the README and `docs/`, and the wording of `proto/schema`.

use anyhow::{Result, ensure};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use regex_lite::Regex;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// Paraphrases of standard terms, and dates. The CLI reference contains all help, so this covers `--help` too.
const UNWANTED: &str = concat!(
    r"(?i)\b(tells?|told|says?|said|anew|folders?|figures?|usual(ly)?|refus(e[sd]?|als?)|people|nobody|whoever|",
    r"patience|deeds?|mend(s|ed)?|strangers?|processors?|carr(y|ies|ied) out|put back|let go|again and again|",
    r"name servers?|virtual address(es)?|hardware address(es)?|20\d\d-[01]\d-[0-3]\d)\b",
);

/// Further paraphrases in the schema's comments, which are the gRPC reference, and question words as openers.
const UNWANTED_IN_SCHEMA: &str = concat!(
    r"(?i:\b(answer(s|ed|ing)?|persons?|somebody|anybody|editions?|payloads?|pieces?|room|news|wish(es)?|",
    r"conversations?|beside|not given|by hand|under way|for ever|looked at|stands? for|can't)\b)|",
    r"(?-i:^ (What|Who|Whom)\b)",
);

#[derive(Default)]
struct Page {
    links: Vec<String>,
    anchors: BTreeSet<String>,
    /// The text outside code.
    prose: String,
}

/// Returns the anchor that GitHub derives from a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn parse(markdown: &str) -> Page {
    let (mut page, mut heading, mut in_code) = (Page::default(), String::new(), false);
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                page.links.push(dest_url.into_string());
            }
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::End(TagEnd::Heading(_)) => {
                page.anchors.insert(anchor(&heading));
            }
            Event::Start(Tag::CodeBlock(_)) => in_code = true,
            Event::End(TagEnd::CodeBlock) => in_code = false,
            Event::Text(text) if !in_code => {
                heading += &text;
                page.prose += &text;
            }
            Event::Code(code) => heading += &code,
            _ => page.prose.push(' '),
        }
    }
    page
}

fn root() -> Result<PathBuf> {
    Ok(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize()?)
}

fn pages() -> Result<BTreeMap<PathBuf, Page>> {
    let mut pages = BTreeMap::new();
    let mut pending = vec![root()?.join("README.md"), root()?.join("docs")];
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(path)? {
                pending.push(entry?.path());
            }
        } else if path.extension().is_some_and(|extension| extension == "md") {
            let page = parse(&fs::read_to_string(&path)?);
            pages.insert(path, page);
        }
    }
    Ok(pages)
}

/// Splits a relative link into the file, if that exists, and the anchor.
fn resolve<'a>(page: &Path, link: &'a str) -> (Option<PathBuf>, &'a str) {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    (target.canonicalize().ok(), anchor)
}

#[test]
fn every_relative_link_has_a_target() -> Result<()> {
    let pages = pages()?;
    let mut broken = Vec::new();
    for (path, page) in &pages {
        for link in page.links.iter().filter(|link| !link.contains("://")) {
            let (file, anchor) = resolve(path, link);
            let has_anchor = |file| pages.get(&file).is_some_and(|page| page.anchors.contains(anchor));
            if !file.is_some_and(|file| anchor.is_empty() || has_anchor(file)) {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    ensure!(broken.is_empty(), "broken links: {broken:#?}");
    Ok(())
}

#[test]
fn the_readme_is_under_10_kb_and_links_to_the_index() -> Result<()> {
    let (readme, index) = (root()?.join("README.md"), root()?.join("docs/README.md"));
    let markdown = fs::read_to_string(&readme)?;
    ensure!(markdown.len() < 10_000, "README.md has {} bytes; move details to docs/", markdown.len());
    let links = parse(&markdown).links;
    let is_linked = links.iter().any(|link| resolve(&readme, link).0.as_ref() == Some(&index));
    ensure!(is_linked, "README.md does not link to docs/README.md");
    Ok(())
}

#[test]
fn the_handbook_has_at_most_ten_pages_and_50_kb() -> Result<()> {
    let files = fs::read_dir(root()?.join("docs/handbook"))?;
    let sizes = files.map(|file| Ok(file?.metadata()?.len())).collect::<Result<Vec<u64>>>()?;
    ensure!(
        sizes.len() <= 10 && sizes.iter().sum::<u64>() <= 50_000,
        "move rules to docs/reference: {sizes:?}"
    );
    Ok(())
}

#[test]
fn the_index_links_to_every_page() -> Result<()> {
    let (pages, index) = (pages()?, root()?.join("docs/README.md"));
    let exempt = [root()?.join("README.md"), index.clone()];
    let indexes = ["README.md", "handbook/README.md", "design/README.md", "reference/cli.md"]
        .map(|page| index.with_file_name(page));
    let linked: BTreeSet<PathBuf> = indexes
        .iter()
        .flat_map(|index| pages[index].links.iter().filter_map(|link| resolve(index, link).0))
        .collect();
    let missing: Vec<_> =
        pages.keys().filter(|path| !exempt.contains(*path) && !linked.contains(*path)).collect();
    ensure!(missing.is_empty(), "no index links to {missing:#?}");
    Ok(())
}

#[test]
fn pages_use_standard_terms_and_no_dates() -> Result<()> {
    let unwanted = Regex::new(UNWANTED)?;
    let mut found = Vec::new();
    for (path, page) in pages()? {
        found.extend(
            unwanted.find_iter(&page.prose).map(|word| format!("{}: {}", path.display(), word.as_str())),
        );
    }
    ensure!(found.is_empty(), "see docs/reference/glossary.md for the standard terms: {found:#?}");
    Ok(())
}

#[test]
fn schema_comments_use_standard_terms() -> Result<()> {
    let unwanted = Regex::new(&format!("{UNWANTED}|{UNWANTED_IN_SCHEMA}"))?;
    // Released field names keep the old terms, so a comment may quote them.
    let code = Regex::new("`[^`]*`")?;
    let (mut comments, mut found) = (0, Vec::new());
    for entry in fs::read_dir(root()?.join("proto/schema"))? {
        let path = entry?.path();
        for (number, line) in (1..).zip(fs::read_to_string(&path)?.lines()) {
            let Some((_, comment)) = line.split_once("//") else { continue };
            comments += 1;
            for word in unwanted.find_iter(&code.replace_all(comment, "``")) {
                found.push(format!("{}:{number}: {}", path.display(), word.as_str().trim()));
            }
        }
    }
    ensure!(comments > 0, "proto/schema has no comments");
    ensure!(found.is_empty(), "see docs/reference/glossary.md for the standard terms: {found:#?}");
    Ok(())
}
