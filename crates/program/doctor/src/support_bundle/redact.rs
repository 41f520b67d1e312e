//! Removes secrets from configuration files and from free text.
//!
//! Configuration is redacted by allow-list: a value is kept only if its key is known to be harmless, so a new
//! or misspelt key is redacted. Every removed value is also remembered and scrubbed from all other files, along
//! with text that has the shape of a secret.

use regex::Regex;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;
use toml::Value;

/// Replaces every secret.
const REDACTED: &str = "REDACTED";
/// Shorter values are not scrubbed from free text, where they would match unrelated words.
const SECRET_BYTES_MIN: usize = 4;
/// Larger files are not key files.
const KEY_FILE_BYTES_MAX: u64 = 64 * 1024;

/// Keys whose values are kept.
const PLAIN_KEYS: &str = "name zone zones cluster cluster_id group region account timing runtime driver \
    raft_addr control_addr aws_addr listen address masters join introspection_addr ingress_dns_addr monitoring_addr current \
    ingress_address ingress_extra_addresses ingress_spare_addresses data_dir images_dir dir agent aws_certificate certificate_authority ca_bundle log_level metadata_rate \
    dynamic_ports pull_behavior engine_auth_type no_proxy kept_images denied_capabilities denied_paths \
    allowed_paths allowed_read_only_paths task_wait task_wait_jitter image_interval image_age_min \
    ECS_CLUSTER ECS_DATADIR ECS_LOGLEVEL ECS_IMAGE_PULL_BEHAVIOR ECS_ENGINE_AUTH_TYPE ECS_RESERVED_PORTS \
    ECS_RESERVED_PORTS_UDP ECS_DYNAMIC_HOST_PORT_RANGE ECS_TASK_METADATA_RPS_LIMIT NO_PROXY AWS_DEFAULT_REGION";
/// Keys whose values are addresses, which are kept without their credentials and query.
const URL_KEYS: &str = "to endpoint endpoints docker_host environment_files http_proxy https_proxy otlp_endpoint \
    HTTP_PROXY HTTPS_PROXY DOCKER_HOST";
/// Keys that name a file with a secret. The path is kept.
const FILE_KEYS: &str = "authority aws_certificate_key identity key_file join_token_file otlp_headers_file";
/// Tables whose values are all kept.
const PLAIN_TABLES: &str = "timeouts gpus simulation";
/// Tables whose keys the user chooses, and whose values are therefore all removed.
const SECRET_TABLES: &str = "values headers attributes instance_tags";

/// Matches the names of settings, fields and variables that hold secrets.
const SECRET_NAME: &str =
    r"(?i:secret|passw(?:or)?d|passphrase|token|auth_data|signature|credential|access_key)";

/// Shapes of secrets. The first group of each pattern is the secret.
static PATTERNS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    let name = format!("{SECRET_NAME}[A-Za-z0-9_-]*");
    let patterns = [
        r"(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z))".to_owned(),
        r"barque-(?:join|master)-([A-Za-z0-9_.~=-]{16,})".to_owned(),
        r"((?:AKIA|ASIA)[A-Z0-9]{16})".to_owned(),
        r#"://([^\s"'/]+)@"#.to_owned(),
        r"(?:Bearer|Basic) ([A-Za-z0-9+/_.=-]{8,})".to_owned(),
        format!(r#"(?:{name}|"auth)"? *[=:] *(?:Some\()?"((?:[^"\\\n]|\\.)+)"#),
        format!(r#"(?:{name}|"auth)\\" *: *\\"([^"\\\n]+)"#),
        format!(r"{name} *= *'([^'\n]+)"),
        format!(r#"{name} *= *([^\s"'&\\]+)"#),
    ];
    patterns.iter().map(|pattern| Regex::new(pattern).expect("the patterns are verified by a test")).collect()
});

/// Matches booleans, short numbers and durations.
static SCALAR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^(?:true|false|(?:[0-9]{1,5}(?:ms|s|m|h))+|[0-9]{1,5})?$")
        .expect("the pattern is verified by a test")
});
static SECRET_NAMES: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(SECRET_NAME).expect("the pattern is verified by a test"));

fn is_listed(list: &str, key: &str) -> bool {
    list.split_whitespace().any(|listed| listed == key)
}

/// Redacts configuration, and remembers the removed values.
#[derive(Default)]
pub(super) struct Redactor {
    secrets: BTreeSet<String>,
}

impl Redactor {
    /// Returns a TOML file without its comments and secrets.
    pub(super) fn toml(&mut self, text: &str) -> String {
        let Ok(mut table) = text.parse::<toml::Table>() else {
            // The parser's errors quote the file, so its values may appear in logs.
            return format!(
                "# The file is not valid TOML; it was redacted line by line.\n{}",
                self.lines(text)
            );
        };
        table.iter_mut().for_each(|(key, value)| self.value("", key, value));
        table.to_string()
    }

    /// Returns a file of `NAME=VALUE` lines without its comments and secrets.
    pub(super) fn lines(&mut self, text: &str) -> String {
        let mut redacted = String::new();
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let is_name = |name: &str| {
                name.len() <= 48 && name.chars().all(|c| c.is_ascii_alphanumeric() || " _".contains(c))
            };
            let assignment = line
                .split_once('=')
                .filter(|(name, value)| is_name(name) && !value.trim_matches('=').is_empty());
            if let Some((name, value)) = assignment {
                let name = name.trim_start_matches("export ").trim();
                let value = value.trim().trim_matches(['"', '\'']);
                let is_scalar = SCALAR.is_match(value) && !SECRET_NAMES.is_match(name);
                let value = if is_scalar { value.to_owned() } else { self.text(name, value) };
                redacted += &format!("{name}={value}\n");
            } else {
                self.remember(line);
                redacted += &format!("{REDACTED}\n");
            }
        }
        redacted
    }

    /// Remembers the value of an environment variable if its name suggests a secret.
    pub(super) fn variable(&mut self, name: &str, value: &str) {
        if SECRET_NAMES.is_match(name) || is_listed(URL_KEYS, name) {
            self.text(name, value);
        }
    }

    /// Remembers the contents of a key file, if it is readable.
    pub(super) fn key_file(&mut self, path: &Path) {
        if path.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() <= KEY_FILE_BYTES_MAX) {
            let text = std::fs::read_to_string(path).unwrap_or_default();
            text.lines().filter(|line| !line.starts_with("-----")).for_each(|line| self.remember(line));
        }
    }

    fn value(&mut self, table: &str, key: &str, value: &mut Value) {
        let is_secret = is_listed(SECRET_TABLES, table);
        match value {
            Value::Table(inner) => {
                let table = if is_secret { table } else { key };
                inner.iter_mut().for_each(|(key, value)| self.value(table, key, value));
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.value(table, key, item)),
            // These values are rarely secret, and are too common to be scrubbed from logs.
            Value::String(text) if key == "user" && !is_secret => REDACTED.clone_into(text),
            Value::String(text) if table == "attributes" || table == "instance_tags" => {
                REDACTED.clone_into(text)
            }
            Value::String(_) if is_listed(PLAIN_TABLES, table) => {}
            Value::String(text) => *text = self.text(if is_secret { "" } else { key }, text),
            Value::Integer(_) | Value::Float(_) | Value::Datetime(_)
                if is_secret || SECRET_NAMES.is_match(key) =>
            {
                *value = Value::String(self.text("", &value.to_string()));
            }
            Value::Integer(_) | Value::Float(_) | Value::Datetime(_) | Value::Boolean(_) => {}
        }
    }

    fn text(&mut self, key: &str, text: &str) -> String {
        if is_listed(URL_KEYS, key) {
            return self.url(text);
        }
        if is_listed(FILE_KEYS, key) {
            self.key_file(Path::new(text));
        } else if !is_listed(PLAIN_KEYS, key) {
            self.remember(text);
            return REDACTED.to_owned();
        }
        text.to_owned()
    }

    fn url(&mut self, text: &str) -> String {
        let (scheme, rest) = text.find("://").map_or(("", text), |at| text.split_at(at + 3));
        let (credentials, location) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (location, query) = location.split_once('?').unwrap_or((location, ""));
        let password = credentials.split_once(':').map_or("", |(_, password)| password);
        for secret in [credentials, password, query] {
            self.insert(secret);
        }
        let marker = |part: &str, text: String| if part.is_empty() { String::new() } else { text };
        let credentials = marker(credentials, format!("{REDACTED}@"));
        let query = marker(query, format!("?{REDACTED}"));
        format!("{scheme}{credentials}{location}{query}")
    }

    /// Remembers a secret, and those of its parts that a log may contain on their own.
    fn remember(&mut self, secret: &str) {
        self.insert(secret);
        secret.lines().for_each(|line| self.insert(line));
        if secret.contains("://") {
            self.url(secret);
        }
        // Values within JSON, such as registry credentials: the quoted strings that no colon follows.
        let parts: Vec<&str> = secret.split('"').collect();
        for pair in parts.get(1..).unwrap_or_default().chunks(2) {
            if pair.get(1).is_none_or(|after| !after.trim_start().starts_with(':')) {
                self.insert(pair[0]);
            }
        }
        self.insert(parts[0]);
    }

    fn insert(&mut self, secret: &str) {
        let secret = secret.trim();
        if secret.len() >= SECRET_BYTES_MIN {
            self.secrets.extend([secret.to_owned(), secret.escape_debug().to_string()]);
        }
    }

    /// Removes the remembered values from `text`, and everything that has the shape of a secret.
    pub(super) fn scrub(&self, text: &str) -> String {
        let known = self.secrets.iter().flat_map(|secret| text.match_indices(secret.as_str()));
        let mut spans: Vec<(usize, usize)> =
            known.map(|(start, found)| (start, start + found.len())).collect();
        let shaped =
            PATTERNS.iter().flat_map(|pattern| pattern.captures_iter(text)).filter_map(|found| found.get(1));
        let shaped = shaped.filter(|found| !matches!(found.as_str(), "true" | "false"));
        spans.extend(shaped.map(|found| (found.start(), found.end())));
        // All spans refer to the original text, so that removing one secret cannot disguise another.
        spans.sort_unstable();
        let mut scrubbed = String::new();
        let mut position = 0;
        for (start, end) in spans {
            if let Some(kept) = text.get(position..start) {
                scrubbed.extend([kept, REDACTED]);
            }
            position = position.max(end);
        }
        scrubbed + text.get(position..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_secrets_from_configuration_and_logs() {
        let config = r#"
            name = "master-1" # planted01
            lost_after_ms = 8000
            join_token = "planted02"
            misspelt = "planted03"
            https_proxy = "ann:planted04@proxy:3128"
            engine_auth_data = '{"r.example":{"auth":"planted05"}}'
            backup = { to = "s3://bucket/prefix", endpoint = "https://u:planted06@s3.example/?k=planted07" }
            machines = { url = "https://hooks.example/planted08", command = ["launch", "--key=planted09"] }
            registries."r.example" = { user = "ann", password = "planted10" }
            secrets.values = { name = "planted11", pin = 7654321 }
        "#;
        let variables = "ECS_CLUSTER=prod\nECS_ENGINE_AUTH_DATA={\n\"password\": \"planted12\"\n}\n\
                         ECS_CONTAINER_STOP_TIMEOUT=30s\nNEW=planted13\n";
        let mut redactor = Redactor::default();
        let files =
            [redactor.toml(config), redactor.lines(variables), redactor.toml("secret = \"planted14\n")];
        let log = "planted02 planted03 planted04 planted05 planted06 k=planted07 https://hooks.example/planted08 \
                   --key=planted09 planted10 planted11 planted12 planted13 planted14 7654321";
        let all = files.concat() + &redactor.scrub(log);
        assert!(!all.contains("planted") && !all.contains("7654321"), "{all}");
        for kept in ["master-1", "8000", "REDACTED@proxy:3128", "s3://bucket/prefix", "CLUSTER=prod", "=30s"]
        {
            assert!(all.contains(kept), "{kept} is missing from {all}");
        }
    }

    #[test]
    fn scrubs_unknown_secrets_by_shape() {
        for line in [
            "barque join barque-master-planted.AAAAAAAAAAAAAAAA-planted",
            "x -----BEGIN PRIVATE KEY-----\nx planted\nx -----END PRIVATE KEY-----",
            "failed to connect to http://ann:pl@nted-planted@proxy:3128/",
            "authorization: Bearer planted.planted",
            "AWS_SECRET_ACCESS_KEY=planted",
            r#"Settings { password: Some("a \" planted") }"#,
            r#"{"message": "{\"auth\": \"planted\"}"}"#,
            "3 | join_token = 'a planted'",
        ] {
            let scrubbed = Redactor::default().scrub(line);
            assert!(!scrubbed.contains("planted"), "{scrubbed}");
        }
        let harmless =
            r#"{"next_page_token": "", "error": "invalid join token: it has expired"} passphrase = true"#;
        assert_eq!(Redactor::default().scrub(harmless), harmless);
    }
}
