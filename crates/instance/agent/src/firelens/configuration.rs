//! Generates a log router's configuration (inputs, filters and outputs) from a task definition.

use super::definition::{PORT, TAG_INFIX, variable};
use barque_model::ContainerDefinition;
use barque_model::container_definition::{FirelensType, LogConfiguration};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};

/// Log options cannot be converted to a FireLens configuration.
#[derive(Debug, thiserror::Error)]
pub(super) enum OptionError {
    #[error("the log option {0} must be one line")]
    Multiline(String),
    #[error(
        "unable to apply log options of container {container} to firelens config: missing output key {key}"
    )]
    MissingOutput { container: String, key: &'static str },
}

/// The router's socket path inside its container.
const SOCKET: &str = "/var/run/fluent.sock";
/// Container log options that are not passed to the output plugin.
const BUFFER_LIMIT: &str = "log-driver-buffer-limit";
const INCLUDE_PATTERN: &str = "include-pattern";
const EXCLUDE_PATTERN: &str = "exclude-pattern";
/// The minimum input buffer size in MiB, which also applies to a router without a memory limit.
const BUFFER_MIB_DEFAULT: u32 = 25;

/// Returns the path at which the router reads its configuration.
pub(super) const fn config_path(kind: FirelensType) -> &'static str {
    match kind {
        FirelensType::Fluentbit => "/fluent-bit/etc/fluent-bit.conf",
        FirelensType::Fluentd => "/fluentd/etc/fluent.conf",
    }
}

/// Generates the configuration file. The `metadata` fields are added to every record unless the definition
/// disables this.
///
/// # Errors
///
/// Returns an error that names the invalid option.
pub(super) fn generate(
    spec: &TaskDefinitionSpec,
    router: &ContainerDefinition,
    metadata: &[(&str, String)],
) -> Result<String, OptionError> {
    let Some(firelens) = &router.firelens_configuration else { return Ok(String::new()) };
    let mut file = ConfigBuilder { kind: firelens.kind, text: String::new() };
    // Do not listen on TCP in host network mode, where the ports of two routers would conflict.
    let listen_address = match spec.network_mode {
        NetworkMode::Bridge => Some("0.0.0.0"),
        NetworkMode::Awsvpc => Some("127.0.0.1"),
        NetworkMode::Host | NetworkMode::None => None,
    };
    file.inputs(listen_address, (router.reserved_memory_mib() / 2).max(BUFFER_MIB_DEFAULT));
    let routed = || {
        let containers = spec.containers.iter().enumerate();
        containers.filter_map(|(index, container)| {
            let log = container.log_configuration.as_ref().filter(|_| container.logs_to_router())?;
            Some((index, container.name.as_str(), log))
        })
    };
    for (_, container, log) in routed() {
        for (option, is_include) in [(INCLUDE_PATTERN, true), (EXCLUDE_PATTERN, false)] {
            if let Some(pattern) = log.options.get(option) {
                file.grep(container, is_include, &single_line(option, pattern)?);
            }
        }
    }
    if firelens.options.get("enable-ecs-log-metadata").is_none_or(|firelens| firelens == "true") {
        file.metadata(metadata);
    }
    if let Some(path) = firelens.options.get("config-file-value") {
        file.include(&single_line("config-file-value", path)?);
    }
    for (index, container, log) in routed() {
        file.output(index, container, log)?;
    }
    Ok(file.text)
}

/// Rejects a value with control characters, which could inject configuration lines.
fn single_line(option: &str, value: &str) -> Result<String, OptionError> {
    if value.chars().any(char::is_control) {
        return Err(OptionError::Multiline(option.to_owned()));
    }
    Ok(value.to_owned())
}

/// A builder for the configuration file.
struct ConfigBuilder {
    kind: FirelensType,
    text: String,
}

impl ConfigBuilder {
    /// Appends a section: `[HEAD]` for Fluent Bit, or `<head>` to `</head>` for Fluentd.
    fn section(&mut self, head: &str, settings: &[String]) {
        let (begin, end) = match self.kind {
            FirelensType::Fluentbit => (format!("[{head}]"), String::new()),
            FirelensType::Fluentd => {
                (format!("<{head}>"), format!("</{}>\n", head.split(' ').next().unwrap_or_default()))
            }
        };
        let settings: String = settings.iter().map(|line| format!("    {line}\n")).collect();
        self.text.push_str(&format!("{begin}\n{settings}{end}\n"));
    }

    /// Returns the tag pattern that matches a container's records.
    fn tag(&self, container: &str) -> String {
        let rest = if self.kind == FirelensType::Fluentbit { "*" } else { "**" };
        format!("{container}{TAG_INFIX}{rest}")
    }

    fn inputs(&mut self, listen_address: Option<&str>, buffer_mib: u32) {
        if self.kind == FirelensType::Fluentd {
            self.section("source", &["@type unix".into(), format!("path {SOCKET}")]);
            if let Some(address) = listen_address {
                let port = format!("port {PORT}");
                self.section("source", &["@type forward".into(), format!("bind {address}"), port]);
            }
            return;
        }
        let limit = format!("Mem_Buf_Limit {buffer_mib}MB");
        self.section("INPUT", &["Name forward".into(), format!("unix_path {SOCKET}"), limit]);
        let Some(address) = listen_address else { return };
        let port = format!("Port {PORT}");
        self.section("INPUT", &["Name forward".into(), format!("Listen {address}"), port]);
        // The health check input that ECS documents.
        let check = ["Name tcp", "Tag firelens-healthcheck", "Listen 127.0.0.1", "Port 8877"];
        self.section("INPUT", &check.map(str::to_owned));
        self.section("OUTPUT", &["Name null", "Match firelens-healthcheck"].map(str::to_owned));
    }

    /// Appends a filter that keeps or drops a container's matching lines.
    fn grep(&mut self, container: &str, is_include: bool, pattern: &str) {
        let tag = self.tag(container);
        if self.kind == FirelensType::Fluentbit {
            let rule = if is_include { "Regex" } else { "Exclude" };
            let rule = format!("{rule} log {pattern}");
            self.section("FILTER", &["Name grep".into(), format!("Match {tag}"), rule]);
        } else {
            let rule = if is_include { "regexp" } else { "exclude" };
            let pattern = format!("    pattern {pattern}");
            let lines = [
                "@type grep".into(),
                format!("<{rule}>"),
                "    key log".into(),
                pattern,
                format!("</{rule}>"),
            ];
            self.section(&format!("filter {tag}"), &lines);
        }
    }

    /// Adds fields to every record.
    fn metadata(&mut self, fields: &[(&str, String)]) {
        if self.kind == FirelensType::Fluentbit {
            let records = fields.iter().map(|(name, value)| format!("Record {name} {value}"));
            let lines: Vec<String> =
                ["Name record_modifier".into(), "Match *".into()].into_iter().chain(records).collect();
            self.section("FILTER", &lines);
        } else {
            let records = fields.iter().map(|(name, value)| format!("    {name} {value}"));
            let begin = ["@type record_transformer".into(), "<record>".into()];
            let lines: Vec<String> = begin.into_iter().chain(records).chain(["</record>".into()]).collect();
            self.section("filter **", &lines);
        }
    }

    fn include(&mut self, path: &str) {
        let directive = if self.kind == FirelensType::Fluentbit { "@INCLUDE" } else { "@include" };
        self.text.push_str(&format!("{directive} {path}\n\n"));
    }

    /// Appends a container's output section. Without any options, the output is left to the included file.
    fn output(&mut self, index: usize, container: &str, log: &LogConfiguration) -> Result<(), OptionError> {
        let mut settings = Vec::new();
        for (name, value) in &log.options {
            if ![BUFFER_LIMIT, INCLUDE_PATTERN, EXCLUDE_PATTERN].contains(&name.as_str()) {
                settings.push((name.as_str(), single_line(name, value)?));
            }
        }
        for secret in &log.secret_options {
            let variable = variable(&secret.name, index);
            let value = match self.kind {
                FirelensType::Fluentbit => format!("${{{variable}}}"),
                FirelensType::Fluentd => format!("\"#{{ENV['{variable}']}}\""),
            };
            settings.push((secret.name.as_str(), value));
        }
        if settings.is_empty() {
            return Ok(());
        }
        let key = if self.kind == FirelensType::Fluentbit { "Name" } else { "@type" };
        let is_output = |(name, _): &(&str, String)| name.eq_ignore_ascii_case(key);
        if !settings.iter().any(is_output) {
            return Err(OptionError::MissingOutput { container: container.to_owned(), key });
        }
        // The output plugin name must come first.
        settings.sort_by_key(|setting| !is_output(setting));
        let mut lines: Vec<String> =
            settings.into_iter().map(|(name, value)| format!("{name} {value}")).collect();
        let tag = self.tag(container);
        if self.kind == FirelensType::Fluentbit {
            lines.insert(1, format!("Match {tag}"));
            self.section("OUTPUT", &lines);
        } else {
            self.section(&format!("match {tag}"), &lines);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::Family;
    use barque_model::container_definition::{FirelensConfiguration, LogDriver, Secret};
    use expect_test::{Expect, expect};

    type Pairs<'a> = &'a [(&'a str, &'a str)];

    /// Checks the file generated for a router and a container `app`, given the router's options and the app's
    /// log options.
    fn check(
        kind: FirelensType,
        network_mode: NetworkMode,
        (router, app): (Pairs<'_>, Pairs<'_>),
        expected: Expect,
    ) {
        let options = |pairs: Pairs<'_>| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let router = ContainerDefinition {
            name: "router".into(),
            memory_mib: Some(100),
            firelens_configuration: Some(FirelensConfiguration { kind, options: options(router) }),
            ..ContainerDefinition::default()
        };
        let log = LogConfiguration {
            driver: LogDriver::Awsfirelens,
            options: options(app),
            secret_options: vec![Secret { name: "api-key".into(), value_from: "key".into() }],
        };
        let app = ContainerDefinition {
            name: "app".into(),
            log_configuration: Some(log),
            ..ContainerDefinition::default()
        };
        let mut spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![router.clone(), app]);
        spec.network_mode = network_mode;
        let metadata = [("ecs_cluster", "default".to_owned()), ("ecs_task_definition", "web:1".to_owned())];
        let file = generate(&spec, &router, &metadata).unwrap_or_else(|error| error.to_string());
        expected.assert_eq(&file);
    }

    #[test]
    fn generates_fluent_bit_config() {
        let app =
            [("Name", "http"), ("Host", "10.0.0.1"), ("exclude-pattern", "^debug"), (BUFFER_LIMIT, "9")];
        check(
            FirelensType::Fluentbit,
            NetworkMode::Bridge,
            (&[], &app),
            expect![[r#"
            [INPUT]
                Name forward
                unix_path /var/run/fluent.sock
                Mem_Buf_Limit 50MB

            [INPUT]
                Name forward
                Listen 0.0.0.0
                Port 24224

            [INPUT]
                Name tcp
                Tag firelens-healthcheck
                Listen 127.0.0.1
                Port 8877

            [OUTPUT]
                Name null
                Match firelens-healthcheck

            [FILTER]
                Name grep
                Match app-firelens*
                Exclude log ^debug

            [FILTER]
                Name record_modifier
                Match *
                Record ecs_cluster default
                Record ecs_task_definition web:1

            [OUTPUT]
                Name http
                Match app-firelens*
                Host 10.0.0.1
                api-key ${api_key_1}

        "#]],
        );
        let router_options = [("enable-ecs-log-metadata", "false"), ("config-file-value", "/own.conf")];
        check(
            FirelensType::Fluentbit,
            NetworkMode::Host,
            (&router_options, &[("name", "stdout")]),
            expect![[r#"
            [INPUT]
                Name forward
                unix_path /var/run/fluent.sock
                Mem_Buf_Limit 50MB

            @INCLUDE /own.conf

            [OUTPUT]
                name stdout
                Match app-firelens*
                api-key ${api_key_1}

        "#]],
        );
    }

    #[test]
    fn generates_fluentd_config() {
        let app = [("@type", "http"), ("endpoint", "http://10.0.0.1"), ("include-pattern", "/^error/")];
        let router_options = [("config-file-value", "/own.conf")];
        check(
            FirelensType::Fluentd,
            NetworkMode::Awsvpc,
            (&router_options, &app),
            expect![[r##"
            <source>
                @type unix
                path /var/run/fluent.sock
            </source>

            <source>
                @type forward
                bind 127.0.0.1
                port 24224
            </source>

            <filter app-firelens**>
                @type grep
                <regexp>
                    key log
                    pattern /^error/
                </regexp>
            </filter>

            <filter **>
                @type record_transformer
                <record>
                    ecs_cluster default
                    ecs_task_definition web:1
                </record>
            </filter>

            @include /own.conf

            <match app-firelens**>
                @type http
                endpoint http://10.0.0.1
                api-key "#{ENV['api_key_1']}"
            </match>

        "##]],
        );
    }

    #[test]
    fn rejects_missing_output_name_and_multiline_value() {
        check(
            FirelensType::Fluentbit,
            NetworkMode::Host,
            (&[], &[("Host", "a")]),
            expect![
                "unable to apply log options of container app to firelens config: missing output key Name"
            ],
        );
        check(
            FirelensType::Fluentbit,
            NetworkMode::Host,
            (&[], &[("Name", "a\n[OUTPUT]")]),
            expect!["the log option Name must be one line"],
        );
    }
}
