//! Runs the command blocks of the pages in `/deploy/docs` verbatim on [`Machine`]s.

use super::Machine;
use std::cell::{Cell, RefCell};
use std::fs;
use std::path::{Path, PathBuf};

/// Languages of code blocks that hold data. A block in any other language, or in none, holds commands.
const DATA_LANGUAGES: [&str; 5] = ["toml", "ini", "json", "yaml", "text"];

/// Returns the directory of the documentation.
#[must_use]
pub fn docs_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/docs")
}

/// The command blocks of several pages, and a record of which have been run.
#[derive(Debug)]
pub struct Guide {
    blocks: Vec<Block>,
    transcript: RefCell<String>,
    command_count: Cell<usize>,
}

#[derive(Debug)]
struct Block {
    page: String,
    heading: String,
    /// Position among the command blocks under the heading, starting at 1.
    number: usize,
    commands: String,
    has_run: Cell<bool>,
}

impl Guide {
    /// Reads `pages`, whose paths are relative to [`docs_dir`].
    ///
    /// # Panics
    ///
    /// Panics if a page cannot be read.
    #[must_use]
    pub fn read(pages: &[&str]) -> Self {
        let read = |page: &&str| match fs::read_to_string(docs_dir().join(page)) {
            Ok(text) => parse(page, &text),
            Err(error) => panic!("failed to read {page}: {error}"),
        };
        Self {
            blocks: pages.iter().flat_map(read).collect(),
            transcript: RefCell::default(),
            command_count: Cell::new(0),
        }
    }

    /// Returns the command block under `heading` with the given `number`, starting at 1.
    ///
    /// # Panics
    ///
    /// Panics unless exactly one block matches.
    #[must_use]
    #[track_caller]
    pub fn step(&self, heading: &str, number: usize) -> Step<'_> {
        let mut found = self.blocks.iter().filter(|block| block.heading == heading && block.number == number);
        let (Some(block), None) = (found.next(), found.next()) else {
            panic!("exactly one page should have command block {number} under \"{heading}\"");
        };
        Step { guide: self, block, commands: block.commands.clone() }
    }

    /// Returns the page, heading and number of each block that has not been run.
    #[must_use]
    pub fn remaining(&self) -> Vec<(&str, &str, usize)> {
        let remaining = self.blocks.iter().filter(|block| !block.has_run.get());
        remaining.map(|block| (block.page.as_str(), block.heading.as_str(), block.number)).collect()
    }

    /// Adds commands and their output to the transcript.
    pub fn record(&self, machine: &Machine, commands: &str, output: &str) {
        self.command_count.update(|count| count + commands.lines().count());
        let prompts = commands.lines().map(|line| format!("{}# {line}\n", machine.name()));
        self.transcript.borrow_mut().extend(prompts.chain([output.to_owned(), "\n".to_owned()]));
    }

    /// Returns the number of command lines in the transcript.
    #[must_use]
    pub const fn command_count(&self) -> usize {
        self.command_count.get()
    }

    /// Writes the commands so far, with their output, to `target/transcripts/NAME.txt`.
    ///
    /// # Panics
    ///
    /// Panics if the file cannot be written.
    pub fn save_transcript(&self, name: &str) {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/transcripts");
        let write = |()| fs::write(dir.join(format!("{name}.txt")), &*self.transcript.borrow());
        fs::create_dir_all(&dir).and_then(write).expect("the target directory should be writable");
    }
}

impl Drop for Guide {
    fn drop(&mut self) {
        if std::thread::panicking() {
            crate::report::print(&format!("--- transcript\n{}", self.transcript.borrow()));
        }
    }
}

/// A command block that is about to be run.
#[derive(Debug)]
pub struct Step<'a> {
    guide: &'a Guide,
    block: &'a Block,
    commands: String,
}

impl Step<'_> {
    /// Substitutes a placeholder. Nothing else in a block can be changed.
    ///
    /// # Panics
    ///
    /// Panics unless `placeholder` is in upper case and occurs in the block.
    #[must_use]
    #[track_caller]
    pub fn with(self, placeholder: &str, value: &str) -> Self {
        let is_placeholder = placeholder.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
        assert!(is_placeholder && self.commands.contains(placeholder), "{placeholder}: {}", self.commands);
        Self { commands: self.commands.replace(placeholder, value), ..self }
    }

    /// Runs the block once and returns its output.
    ///
    /// # Panics
    ///
    /// Panics if a command fails.
    #[track_caller]
    pub fn run(&self, machine: &Machine) -> String {
        self.finish(machine, machine.run(&self.commands))
    }

    /// Runs a block that the page expects to exit with an error, and returns its output.
    ///
    /// # Panics
    ///
    /// Panics if all commands succeed.
    #[track_caller]
    pub fn run_failing(&self, machine: &Machine) -> String {
        self.finish(machine, machine.try_run(&self.commands).expect_err("the block should fail").to_string())
    }

    /// Repeats the block until it succeeds. Use this only where the page instructs the reader to do so.
    ///
    /// # Panics
    ///
    /// Panics if the block does not succeed in time.
    #[track_caller]
    pub fn repeat(&self, machine: &Machine) -> String {
        self.finish(machine, machine.wait_until(&self.commands))
    }

    /// Returns the commands of a block that the caller runs outside the machines.
    #[must_use]
    pub fn into_script(self) -> String {
        self.block.has_run.set(true);
        self.commands
    }

    fn finish(&self, machine: &Machine, output: String) -> String {
        self.block.has_run.set(true);
        self.guide.record(machine, &self.commands, &output);
        output
    }
}

fn parse(page: &str, text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut heading = "";
    let mut number = 0;
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if line.starts_with('#') {
            (heading, number) = (line.trim_start_matches('#').trim(), 0);
        }
        let Some((indent, language)) = line.split_once("```") else { continue };
        let body = lines.by_ref().take_while(|line| line.trim() != "```");
        let commands: Vec<&str> = body.map(|line| line.strip_prefix(indent).unwrap_or(line)).collect();
        if !DATA_LANGUAGES.contains(&language) {
            number += 1;
            let page = page.to_owned();
            let heading = heading.to_owned();
            let commands = commands.join("\n");
            blocks.push(Block { page, heading, number, commands, has_run: Cell::new(false) });
        }
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_indented_and_unlabeled_blocks_and_skips_data() {
        let text = "## A\n```toml\n# b\n```\n1. Run:\n\n   ```sh\n   one\n     two\n   ```\n```\n# c\n```\n### D\n```sh\nx\n```";
        let blocks = parse("page", text);
        let found: Vec<_> =
            blocks.iter().map(|block| (&*block.heading, block.number, &*block.commands)).collect();
        assert_eq!(found, [("A", 1, "one\n  two"), ("A", 2, "# c"), ("D", 1, "x")]);
    }
}
