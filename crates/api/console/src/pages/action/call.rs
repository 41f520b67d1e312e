//! A call of the AWS API, and the `aws` command that makes it.

use std::fmt::Write as _;

use serde_json::Value;

use crate::api::ApiError;
use crate::context::Context;

pub(crate) struct Call {
    /// `SERVICE:Operation`.
    action: &'static str,
    /// Strings, numbers, `true` and lists of strings.
    members: Vec<(&'static str, Value)>,
}

impl Call {
    pub(crate) fn new(action: &'static str) -> Self {
        Self { action, members: Vec::new() }
    }

    pub(crate) fn with(mut self, member: &'static str, value: impl Into<Value>) -> Self {
        self.members.push((member, value.into()));
        self
    }

    fn input(&self) -> Value {
        self.members.iter().cloned().collect()
    }

    pub(super) async fn run(&self, context: &Context) -> Result<(), ApiError> {
        context.api.invoke(self.action, self.input()).await.map(drop)
    }

    /// Returns the command for a POSIX shell. It consists of printable ASCII characters.
    pub(crate) fn command(&self) -> String {
        let (service, operation) = self.action.split_once(':').unwrap_or_default();
        let options =
            self.options().unwrap_or_else(|| vec!["--cli-input-json".to_owned(), ascii_json(&self.input())]);
        format!("aws {service} {} {}", kebab_case(operation), shell_words(&options))
    }

    /// Returns the members as options, unless a value would not reach the API unchanged. The AWS CLI reads a value with
    /// a leading `-` as an option, one such as `file://PATH` from a file, and an element with a leading `[` as JSON. A
    /// terminal interprets control characters.
    fn options(&self) -> Option<Vec<String>> {
        let is_plain = |text: &str| {
            !text.starts_with(['-', '['])
                && !text.contains("://")
                && text.chars().all(|each| (' '..='~').contains(&each))
        };
        let mut words = Vec::new();
        for (member, value) in &self.members {
            words.push(format!("--{}", kebab_case(member)));
            for element in value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice)
                .iter()
                .filter(|each| **each != true)
            {
                let word = element.as_str().map_or_else(|| element.to_string(), str::to_owned);
                words.push(Some(word).filter(|word| is_plain(word))?);
            }
        }
        Some(words)
    }
}

/// Joins words so that a POSIX shell splits them again. Single quotes also prevent history expansion.
pub(crate) fn shell_words(words: &[String]) -> String {
    let is_bare = |word: &str| {
        !word.is_empty() && word.chars().all(|each| each.is_ascii_alphanumeric() || "_-./:,+@".contains(each))
    };
    let quote = |word: &String| {
        if is_bare(word) { word.clone() } else { format!("'{}'", word.replace('\'', r"'\''")) }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

fn kebab_case(name: &str) -> String {
    let mut text = String::new();
    for character in name.chars() {
        if character.is_ascii_uppercase() && !text.is_empty() {
            text.push('-');
        }
        text.push(character.to_ascii_lowercase());
    }
    text
}

fn ascii_json(value: &Value) -> String {
    let mut text = String::new();
    for unit in value.to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => text.push(byte.into()),
            Ok(_) | Err(_) => _ = write!(text, "\\u{unit:04x}"),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_become_options() {
        let call = Call::new("ecs:UpdateService")
            .with("desiredCount", 4)
            .with("forceNewDeployment", true)
            .with("Ids", vec!["a", "b"]);
        assert_eq!(
            call.command(),
            "aws ecs update-service --desired-count 4 --force-new-deployment --ids a b"
        );
    }

    #[test]
    fn hostile_values_stay_one_literal_argument() {
        let command = |reason: &str| {
            Call::new("ecs:StopTask").with("reason", reason).command().replace("aws ecs stop-task ", "")
        };
        assert_eq!(command("it's $(id) `id` !!"), r"--reason 'it'\''s $(id) `id` !!'");
        assert_eq!(command("file:///etc/passwd"), r#"--cli-input-json '{"reason":"file:///etc/passwd"}'"#);
        assert_eq!(command("--debug"), r#"--cli-input-json '{"reason":"--debug"}'"#);
        assert_eq!(command("a\n\u{202e}\u{7f}"), r#"--cli-input-json '{"reason":"a\n\u202e\u007f"}'"#);
    }
}
