//! Generates the command line reference from the clap command tree.

use super::help::{self, GROUPS};
use clap::builder::StyledStr;
use clap::{Arg, Command};

const PAGE_HEADER: &str = "\
# Command line

<!-- Generated from the command definitions. Update with `UPDATE_EXPECT=1 cargo test -p barque reference`. -->

This page lists every `barque` command. `barque help COMMAND` prints the same information.

Every noun accepts the same aliases for its verbs: `list` for `ls`, `inspect` and `describe` for `show`, `add` for `create`,
and `delete` and `remove` for `rm`. On a terminal, a command that deletes something asks first, unless you pass `--yes`.
`create --file` and `update --file` take the output of `show -o json`; see
[Edit a resource as JSON](../how-to/run-containers.md#edit-a-resource-as-json).
";

const TABLE_HEADER: &str = "\n| Argument | Description |\n|---|---|\n";

fn page() -> String {
    let mut root = help::command();
    root.build();
    let find = |name: &str| root.find_subcommand(name).unwrap();
    let mut page = format!("{PAGE_HEADER}\n| Purpose | Commands |\n|---|---|\n");
    for (heading, names) in GROUPS {
        let links: Vec<String> = names.iter().map(|name| format!("[`{name}`](#barque-{name})")).collect();
        page.push_str(&format!("| {heading} | {} |\n", links.join(", ")));
    }
    // `barque status` has only the options that most client commands share.
    let common: Vec<String> = arguments(find("status")).map(row).collect();
    page.push_str("\n## Common options\n\nMost commands that call a master accept these options.\n");
    page.push_str(&format!("{TABLE_HEADER}{}", common.concat()));
    for (heading, names) in GROUPS {
        page.push_str(&format!("\n## {heading}\n"));
        for name in *names {
            page.push_str(&section(find(name), "barque", &common));
        }
    }
    page
}

/// Documents `command` and its subcommands. Options whose row is in `common` are only named.
fn section(command: &Command, parent: &str, common: &[String]) -> String {
    let path = format!("{parent} {}", command.get_name());
    let level = "#".repeat(path.split(' ').count() + 1);
    let about = sentence(command.get_long_about().or(command.get_about()));
    let mut text = format!("\n{level} {path}\n\n{about}\n");
    if command.has_subcommands() {
        for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
            if inner.get_name() != "help" {
                text.push_str(&section(inner, &path, common));
            }
        }
        return text;
    }
    text.push_str(&format!("\n```text\n{}\n```\n", command.clone().render_usage()));
    let (shared, own): (Vec<&Arg>, Vec<&Arg>) =
        arguments(command).partition(|argument| common.contains(&row(argument)));
    if !own.is_empty() {
        text.push_str(TABLE_HEADER);
        text.extend(own.into_iter().map(row));
    }
    if !shared.is_empty() {
        let flags = shared.iter().filter_map(|argument| argument.get_long());
        let flags: Vec<String> = flags.map(|flag| format!("`--{flag}`")).collect();
        text.push_str(&format!("\n[Common options](#common-options): {}.\n", flags.join(", ")));
    }
    let examples: Vec<&str> = help::examples(&path).collect();
    if !examples.is_empty() {
        text.push_str(&format!("\nExamples:\n\n```sh\n{}\n```\n", examples.join("\n")));
    }
    text
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_builtin = |argument: &Arg| matches!(argument.get_long(), Some("help" | "version"));
    command.get_arguments().filter(move |argument| !argument.is_hide_set() && !is_builtin(argument))
}

fn row(argument: &Arg) -> String {
    let mut description = sentence(argument.get_long_help().or(argument.get_help()));
    let mut append = |label: &str, values: Vec<String>| {
        if values.iter().any(|value| !value.is_empty()) {
            description.push_str(&format!(" {label}: `{}`.", values.join("`, `")));
        }
    };
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
        append("Values", values.map(|value| value.get_name().to_owned()).collect());
        let defaults = argument.get_default_values().iter();
        append("Default", defaults.map(|value| value.to_string_lossy().into_owned()).collect());
    }
    append(
        "Environment",
        argument.get_env().iter().map(|name| name.to_string_lossy().into_owned()).collect(),
    );
    let short = argument.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let cells = [format!("`{short}{argument}`"), description.trim().to_owned()];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

/// Joins help text into one line that ends with a period.
fn sentence(help: Option<&StyledStr>) -> String {
    let Some(help) = help else { return String::new() };
    let text = help.to_string();
    format!("{}.", text.split_whitespace().collect::<Vec<_>>().join(" ").trim_end_matches('.'))
}

#[test]
fn cli_reference_is_up_to_date() {
    expect_test::expect_file!["../../../../deploy/docs/reference/cli.md"].assert_eq(&page());
}
