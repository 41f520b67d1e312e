//! Checks the links and the length of Markdown files.

use std::collections::{BTreeMap, BTreeSet};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::source_file::SourceFile;
use crate::Finding;

/// The pages that a new reader starts with, and their limits in words as `wc -w` counts them.
const WORD_LIMITS: [(&str, usize); 2] = [("README.md", 1000), ("crates/README.md", 1500)];

/// Checks that a page with a word limit stays within it.
#[must_use]
pub fn check_length(file: &SourceFile) -> Vec<Finding> {
    let Some((_, limit)) = WORD_LIMITS.iter().find(|(path, _)| *path == file.path) else { return Vec::new() };
    let words = file.text.split_whitespace().count();
    if words <= *limit {
        return Vec::new();
    }
    let message = format!("has {words} words, but the limit is {limit}: move details to a linked page");
    vec![Finding::new(&file.path, 0, message)]
}

/// Checks that each relative link names an existing file or directory, and each `#anchor` an existing
/// heading.
#[must_use]
pub fn check_links(files: &[SourceFile]) -> Vec<Finding> {
    let pages = files.iter().filter(|file| file.path.ends_with(".md"));
    let headings: BTreeMap<&str, BTreeSet<String>> =
        pages.clone().map(|page| (page.path.as_str(), anchors(&page.text))).collect();
    let exists = |path: &str| {
        let directory = format!("{path}/");
        path.is_empty() || files.iter().any(|file| file.path == path || file.path.starts_with(&directory))
    };
    let mut findings = Vec::new();
    for page in pages {
        for (line, link) in relative_links(&page.text) {
            let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let Some(target) = resolve(&page.path, path).filter(|target| exists(target)) else {
                let message = format!("broken link `{link}`: no such file or directory");
                findings.push(Finding::new(&page.path, line, message));
                continue;
            };
            if !anchor.is_empty() && headings.get(target.as_str()).is_some_and(|all| !all.contains(anchor)) {
                let message = format!("broken link `{link}`: {target} has no such heading");
                findings.push(Finding::new(&page.path, line, message));
            }
        }
    }
    findings
}

/// Returns the targets of links and images that have no URL scheme, with their line numbers.
fn relative_links(text: &str) -> Vec<(usize, String)> {
    let mut links = Vec::new();
    for (event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
        if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event
            && !dest_url.contains(':')
        {
            let line = text.bytes().take(range.start).filter(|byte| *byte == b'\n').count() + 1;
            links.push((line, dest_url.into_string()));
        }
    }
    links
}

/// Resolves `link`, found in `page`, to a path from the repository root. Returns `None` if it leaves the
/// repository.
fn resolve(page: &str, link: &str) -> Option<String> {
    if link.is_empty() {
        return Some(page.to_owned());
    }
    let mut parts: Vec<&str> = if link.starts_with('/') { Vec::new() } else { page.split('/').collect() };
    parts.pop();
    for part in link.split('/').filter(|part| !["", "."].contains(part)) {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

/// Returns the anchors that GitHub generates for the headings of a page.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut events = Parser::new_ext(text, Options::ENABLE_TABLES);
    while events.any(|event| matches!(event, Event::Start(Tag::Heading { .. }))) {
        let mut title = String::new();
        for event in events.by_ref().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_)))) {
            if let Event::Text(part) | Event::Code(part) = event {
                title.push_str(&part.to_lowercase());
            }
        }
        title.retain(|character| character.is_alphanumeric() || " -_".contains(character));
        let slug = title.replace(' ', "-");
        // Repeated headings get the suffixes -1, -2 and so on.
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
    anchors
}
