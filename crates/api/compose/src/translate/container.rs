//! The process of a container: its command, environment, labels and log.

use super::Translator;
use crate::document::{Node, Variables, dotenv, file};
use crate::project::Service;
use docker_compose_types::{Command, LoggingParameters};
use serde_json::json;
use std::collections::BTreeMap;

/// Docker's default; that of ECS is 30 s.
const STOP_TIMEOUT_S: u64 = 10;

impl Translator<'_> {
    pub(super) fn container(&mut self, node: &mut Node, service: &mut Service) {
        let container = &mut service.container;
        for (key, member) in [("user", "user"), ("working_dir", "workingDirectory")] {
            if let Some(value) = node.read::<String>(key, self.report) {
                container[member] = json!(value);
            }
        }
        let flags = [
            ("privileged", "privileged"),
            ("read_only", "readonlyRootFilesystem"),
            ("stdin_open", "interactive"),
            ("tty", "pseudoTerminal"),
        ];
        for (key, member) in flags {
            if node.read(key, self.report) == Some(true) {
                container[member] = json!(true);
            }
        }
        container["stopTimeout"] =
            json!(node.read_seconds("stop_grace_period", self.report).unwrap_or(STOP_TIMEOUT_S));
        if let Some(signal) =
            node.take("stop_signal").filter(|it| !matches!(it.as_str(), Some("SIGTERM" | "TERM")))
        {
            self.report.warn(
                &signal,
                "ECS sends the image's STOPSIGNAL, or else SIGTERM; set the signal in the image",
            );
        }
        if let Some(policy) =
            node.take("pull_policy").filter(|it| !matches!(it.as_str(), Some("always" | "build")))
        {
            self.report.warn(&policy, "the agent's configuration decides when images are pulled");
        }
        self.report.warn_about(
            node,
            &["attach", "develop", "annotations"],
            "this key has no effect on a cluster",
        );
        self.command(node, service);
        self.environment(node, service);
        self.labels(node, service);
        self.logging(node, service);
    }

    fn command(&mut self, node: &mut Node, service: &mut Service) {
        let mut command = node.take("command").and_then(|it| self.words(&it)).unwrap_or_default();
        if let Some(child) = node.take("entrypoint")
            && let Some(mut entry_point) = self.words(&child)
        {
            // ECS cannot clear an image's entry point, but the command can replace it.
            if entry_point.iter().all(String::is_empty) {
                entry_point = std::mem::take(&mut command);
            }
            if entry_point.is_empty() {
                self.report.error(&child, "an empty entry point needs a `command`");
            }
            service.container["entryPoint"] = json!(entry_point);
        }
        if !command.is_empty() {
            service.container["command"] = json!(command);
        }
    }

    fn words(&mut self, node: &Node) -> Option<Vec<String>> {
        let line = match node.parse(self.report)? {
            Command::Args(words) => return Some(words),
            Command::Simple(line) => line,
        };
        let Some((words, operator)) = split(&line) else {
            return self.report.fail(node, "a quote is not closed");
        };
        if let Some(operator) = operator {
            let message = format!(
                "no shell runs this command, so it ends at '{operator}' as it does in Docker Compose"
            );
            self.report.warn(node, message);
        }
        Some(words)
    }

    fn environment(&mut self, node: &mut Node, service: &mut Service) {
        let mut variables = Variables::new();
        for item in node.take_list("env_file") {
            self.env_file(item, &mut variables);
        }
        for (name, child) in node.take_map("environment").into_entries(self.report) {
            match child.parse(self.report).flatten() {
                Some(value) => variables.insert(name, value),
                None => variables.remove(&name),
            };
        }
        if !variables.is_empty() {
            let entries = variables.iter().map(|(name, value)| json!({"name": name, "value": value}));
            service.container["environment"] = entries.collect();
        }
    }

    fn env_file(&mut self, mut item: Node, variables: &mut Variables) -> Option<()> {
        let path = item.resolve(&item.at("path").parse::<String>(self.report)?);
        let is_required = item.read("required", self.report) != Some(false);
        let is_raw = item.read::<String>("format", self.report).is_some_and(|format| format == "raw");
        if item.take("path").is_some() {
            self.report.reject_rest(item.clone());
        }
        if is_required || path.exists() {
            let text = file::text(&path, &item, self.report)?;
            let location = file::location(&path, &self.directory, &self.options.working_directory);
            if is_raw {
                dotenv::parse_raw(&text, variables);
            } else {
                dotenv::parse(&text, &location, &self.variables, variables, self.report);
            }
        }
        Some(())
    }

    fn labels(&mut self, node: &mut Node, service: &mut Service) {
        let mut labels = Variables::new();
        for item in node.take_list("label_file") {
            self.env_file(item, &mut labels);
        }
        labels.extend(node.take_map("labels").into_strings(self.report));
        if !labels.is_empty() {
            service.container["dockerLabels"] = json!(labels);
        }
    }

    fn logging(&mut self, node: &mut Node, service: &mut Service) -> Option<()> {
        let LoggingParameters { driver, options } = node.read("logging", self.report)?;
        let options: BTreeMap<_, _> =
            options.into_iter().flatten().map(|(name, it)| (name, it.to_string())).collect();
        // The agent keeps a local file for every driver, so these need no other.
        let driver = driver.filter(|driver| !matches!(driver.as_str(), "local" | "none"));
        service.container["logConfiguration"] =
            json!({"logDriver": driver.as_deref().unwrap_or("json-file"), "options": options});
        Some(())
    }
}

/// Splits a command line as Docker Compose does. Also returns the shell operator at which it ends, if any.
fn split(line: &str) -> Option<(Vec<String>, Option<char>)> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None | Some('"'), '\\') => word.get_or_insert_default().push(match characters.next()? {
                'n' => '\n',
                't' => '\t',
                other => other,
            }),
            (Some(open), _) if open == character => quote = None,
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                words.extend(word);
                return Some((words, Some(character)));
            }
            _ => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    quote.is_none().then_some((words, None))
}
