//! Parsing of log driver options.

use crate::error::LogDriverError;
use barque_runtime::parse_bytes;
use std::collections::BTreeMap;

/// ECS's default buffer size.
const BUFFER_BYTES_DEFAULT: u64 = 10 << 20;
/// Number of digits in a short ID.
const SHORT_ID_LENGTH: usize = 12;

/// The container metadata that log options can refer to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Container {
    /// The runtime's ID for the container.
    pub id: String,
    /// The container's name on its host.
    pub docker_name: String,
    /// The container's name in the task definition.
    pub name: String,
    /// The task ID.
    pub task: String,
    /// The image reference in the task definition.
    pub image: String,
    /// The `sha256:` ID of the image.
    pub image_id: String,
    /// The container's labels.
    pub labels: BTreeMap<String, String>,
    /// The environment variables in the task definition.
    pub environment: BTreeMap<String, String>,
}

/// Returns whether the options select `blocking` mode. ECS's default is `non-blocking`.
#[must_use]
pub fn is_blocking(options: &BTreeMap<String, String>) -> bool {
    options.get("mode").is_some_and(|mode| mode == "blocking")
}

/// The limits of a driver's buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Buffering {
    pub(crate) bytes_max: u64,
    pub(crate) messages_max: usize,
}

/// The options that a driver has not consumed yet.
#[derive(Debug)]
pub(crate) struct Options {
    driver: String,
    remaining: BTreeMap<String, String>,
}

impl Options {
    pub(crate) fn new(driver: &str, options: BTreeMap<String, String>) -> Self {
        Self { driver: driver.to_owned(), remaining: options }
    }

    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.remaining.remove(name).filter(|value| !value.is_empty())
    }

    pub(crate) fn take_required(&mut self, name: &str) -> Result<String, LogDriverError> {
        let missing =
            || LogDriverError::Options(format!("log driver {} needs the option {name}", self.driver));
        self.remaining.remove(name).filter(|value| !value.is_empty()).ok_or_else(missing)
    }

    /// Takes a boolean option, which defaults to `false`.
    pub(crate) fn take_flag(&mut self, name: &str) -> Result<bool, LogDriverError> {
        match self.take(name) {
            None => Ok(false),
            Some(value) => value.parse().map_err(|_| invalid_value(name, &value)),
        }
    }

    pub(crate) fn take_buffering(&mut self) -> Result<Buffering, LogDriverError> {
        let is_blocking = match self.take("mode").as_deref() {
            None | Some("non-blocking") => false,
            Some("blocking") => true,
            Some(other) => return Err(invalid_value("mode", other)),
        };
        let bytes_max = match self.take("max-buffer-size") {
            None => BUFFER_BYTES_DEFAULT,
            Some(_) if is_blocking => {
                let message = "the log option max-buffer-size requires the mode non-blocking";
                return Err(LogDriverError::Options(message.to_owned()));
            }
            Some(value) => parse_bytes(&value).ok_or_else(|| invalid_value("max-buffer-size", &value))?,
        };
        Ok(Buffering { bytes_max, messages_max: usize::MAX })
    }

    /// Takes a message count. Returns `None` (unlimited) if it is absent or 0.
    pub(crate) fn take_count(&mut self, name: &str) -> Result<Option<usize>, LogDriverError> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let count: usize = value.parse().map_err(|_| invalid_value(name, &value))?;
        Ok(Some(count).filter(|count| *count > 0))
    }

    /// Takes the `tag` option and expands Docker's template fields. Returns an empty tag if the template
    /// needs the ID of a container that has none yet.
    pub(crate) fn take_tag(
        &mut self,
        container: &Container,
        default: &str,
    ) -> Result<String, LogDriverError> {
        let template = self.take("tag").unwrap_or_else(|| default.to_owned());
        let short =
            |id: &str| id.trim_start_matches("sha256:").chars().take(SHORT_ID_LENGTH).collect::<String>();
        let parts = [
            ("{{.ID}}", short(&container.id)),
            ("{{.FullID}}", container.id.clone()),
            ("{{.Name}}", container.docker_name.clone()),
            ("{{.ImageName}}", container.image.clone()),
            ("{{.ImageID}}", short(&container.image_id)),
            ("{{.ImageFullID}}", container.image_id.clone()),
        ];
        let tag = parts.iter().fold(template.clone(), |text, (name, value)| text.replace(name, value));
        if tag.contains("{{") {
            return Err(invalid_value("tag", &template));
        }
        let needs_id = ["{{.ID}}", "{{.FullID}}"].into_iter().any(|part| template.contains(part));
        Ok(if needs_id && container.id.is_empty() { String::new() } else { tag })
    }

    /// Takes the comma-separated `labels` and `env` options and returns the selected labels and variables.
    pub(crate) fn take_extra(&mut self, container: &Container) -> BTreeMap<String, String> {
        let mut extra = BTreeMap::new();
        for (option, from) in [("labels", &container.labels), ("env", &container.environment)] {
            let names = self.take(option).unwrap_or_default();
            let found = names.split(',').filter_map(|name| from.get_key_value(name.trim()));
            extra.extend(found.map(|(name, value)| (name.clone(), value.clone())));
        }
        extra
    }

    /// Rejects any option that was not consumed, so that none is silently ignored.
    pub(crate) fn finish(self) -> Result<(), LogDriverError> {
        match self.remaining.into_keys().next() {
            None => Ok(()),
            Some(name) => Err(LogDriverError::Options(format!(
                "the log driver {} does not support the option {name}",
                self.driver
            ))),
        }
    }
}

pub(crate) fn invalid_value(name: &str, value: &str) -> LogDriverError {
    LogDriverError::Options(format!("invalid value \"{value}\" for the log option {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(pairs: &[(&str, &str)]) -> Options {
        Options::new("test", pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect())
    }

    #[test]
    fn rejects_unknown_option() {
        let mut parsed = options(&[("mode", "blocking"), ("colour", "red")]);
        parsed.take_buffering().unwrap();
        let error = parsed.finish().unwrap_err().to_string();
        assert_eq!(error, "the log driver test does not support the option colour");
    }

    #[test]
    fn parses_buffer_options() {
        let buffering = |pairs: &[(&str, &str)]| options(pairs).take_buffering();
        let default = Buffering { bytes_max: 10 << 20, messages_max: usize::MAX };
        assert_eq!(buffering(&[]).unwrap(), default);
        assert_eq!(buffering(&[("max-buffer-size", "4m")]).unwrap().bytes_max, 4 << 20);
        for wrong in [("max-buffer-size", "much"), ("mode", "loud")] {
            buffering(&[wrong]).unwrap_err();
        }
        buffering(&[("mode", "blocking"), ("max-buffer-size", "4m")]).unwrap_err();
    }

    #[test]
    fn expands_tag_template() {
        let container = Container {
            id: "0123456789abcdef".into(),
            docker_name: "ecs-web-1-main".into(),
            ..Container::default()
        };
        let tag = |text: &str| options(&[("tag", text)]).take_tag(&container, "{{.ID}}");
        assert_eq!(tag("{{.Name}}/{{.ID}}").unwrap(), "ecs-web-1-main/0123456789ab");
        assert_eq!(tag("").unwrap(), "0123456789ab");
        tag("{{.Colour}}").unwrap_err();
    }
}
