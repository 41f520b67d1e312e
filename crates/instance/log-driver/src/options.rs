//! The options of a log configuration.

use crate::error::LogDriverError;
use barque_runtime::parse_bytes;
use std::collections::BTreeMap;
use std::fmt;

/// How much may wait for a driver: ECS's default.
const BUFFER_BYTES_DEFAULT: u64 = 10 << 20;
/// Digits of an id that people write.
const SHORT_ID_LENGTH: usize = 12;

/// Whose log it is, as options can ask for it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Container {
    /// The runtime's id of it.
    pub id: String,
    /// What it is called on its machine.
    pub machine_name: String,
    /// What its task definition calls it.
    pub name: String,
    /// Id of its task.
    pub task: String,
    /// Its image, as the task definition names it.
    pub image: String,
    /// `sha256:...` of its image.
    pub image_id: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its environment, as its task definition says it.
    pub environment: BTreeMap<String, String>,
}

/// Whether a container with these options waits for its log driver. ECS's default is that it does not.
#[must_use]
pub fn is_blocking(options: &BTreeMap<String, String>) -> bool {
    options.get("mode").is_some_and(|mode| mode == "blocking")
}

/// What may wait for a driver, and what happens beyond it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Buffering {
    /// Whoever brings more waits; otherwise what is too much is dropped.
    pub(crate) is_blocking: bool,
    pub(crate) bytes_max: u64,
    pub(crate) messages_max: usize,
}

impl fmt::Display for Buffering {
    /// What may wait.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.messages_max < usize::MAX {
            write!(f, "{} messages or ", self.messages_max)?;
        }
        write!(f, "{} bytes", self.bytes_max)
    }
}

/// Options that no driver has taken yet.
#[derive(Debug)]
pub(crate) struct Options {
    driver: String,
    left: BTreeMap<String, String>,
}

impl Options {
    pub(crate) fn new(driver: &str, options: BTreeMap<String, String>) -> Self {
        Self { driver: driver.to_owned(), left: options }
    }

    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.left.remove(name).filter(|value| !value.is_empty())
    }

    pub(crate) fn take_required(&mut self, name: &str) -> Result<String, LogDriverError> {
        let missing =
            || LogDriverError::Options(format!("log driver {} needs the option {name}", self.driver));
        self.left.remove(name).filter(|value| !value.is_empty()).ok_or_else(missing)
    }

    /// `true` or `false`; false if it is not given.
    pub(crate) fn take_flag(&mut self, name: &str) -> Result<bool, LogDriverError> {
        match self.take(name) {
            None => Ok(false),
            Some(value) => value.parse().map_err(|_| wrong(name, &value)),
        }
    }

    pub(crate) fn take_buffering(&mut self) -> Result<Buffering, LogDriverError> {
        let is_blocking = match self.take("mode").as_deref() {
            None | Some("non-blocking") => false,
            Some("blocking") => true,
            Some(other) => return Err(wrong("mode", other)),
        };
        let bytes_max = match self.take("max-buffer-size") {
            None => BUFFER_BYTES_DEFAULT,
            Some(_) if is_blocking => {
                let message = "the log option max-buffer-size goes with the mode non-blocking";
                return Err(LogDriverError::Options(message.to_owned()));
            }
            Some(value) => parse_bytes(&value).ok_or_else(|| wrong("max-buffer-size", &value))?,
        };
        Ok(Buffering { is_blocking, bytes_max, messages_max: usize::MAX })
    }

    /// A number of messages; `None` if it is not given, or 0, which sets no bound.
    pub(crate) fn take_count(&mut self, name: &str) -> Result<Option<usize>, LogDriverError> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let count: usize = value.parse().map_err(|_| wrong(name, &value))?;
        Ok(Some(count).filter(|count| *count > 0))
    }

    /// What messages are marked with: a text with Docker's names for parts of the container. Empty if it is to hold the id of one that
    /// has none yet.
    pub(crate) fn take_tag(
        &mut self,
        container: &Container,
        default: &str,
    ) -> Result<String, LogDriverError> {
        let wanted = self.take("tag").unwrap_or_else(|| default.to_owned());
        let short =
            |id: &str| id.trim_start_matches("sha256:").chars().take(SHORT_ID_LENGTH).collect::<String>();
        let parts = [
            ("{{.ID}}", short(&container.id)),
            ("{{.FullID}}", container.id.clone()),
            ("{{.Name}}", container.machine_name.clone()),
            ("{{.ImageName}}", container.image.clone()),
            ("{{.ImageID}}", short(&container.image_id)),
            ("{{.ImageFullID}}", container.image_id.clone()),
        ];
        let tag = parts.iter().fold(wanted.clone(), |text, (name, value)| text.replace(name, value));
        if tag.contains("{{") {
            return Err(wrong("tag", &wanted));
        }
        let names_id = ["{{.ID}}", "{{.FullID}}"].into_iter().any(|part| wanted.contains(part));
        Ok(if names_id && container.id.is_empty() { String::new() } else { tag })
    }

    /// Labels and variables of the container that messages should bear (`labels`, `env`: names with commas between).
    pub(crate) fn take_extra(&mut self, container: &Container) -> BTreeMap<String, String> {
        let mut extra = BTreeMap::new();
        for (option, from) in [("labels", &container.labels), ("env", &container.environment)] {
            let names = self.take(option).unwrap_or_default();
            let found = names.split(',').filter_map(|name| from.get_key_value(name.trim()));
            extra.extend(found.map(|(name, value)| (name.clone(), value.clone())));
        }
        extra
    }

    /// Nothing may be left: what nobody has taken would be a wish that is dropped.
    pub(crate) fn finish(self) -> Result<(), LogDriverError> {
        match self.left.into_keys().next() {
            None => Ok(()),
            Some(name) => Err(LogDriverError::Options(format!(
                "the log driver {} does not know the option {name} here",
                self.driver
            ))),
        }
    }
}

pub(crate) fn wrong(name: &str, value: &str) -> LogDriverError {
    LogDriverError::Options(format!("\"{value}\" is nothing for the log option {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(given: &[(&str, &str)]) -> Options {
        Options::new("test", given.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect())
    }

    #[test]
    fn what_nobody_knows_is_refused() {
        let mut given = options(&[("mode", "blocking"), ("colour", "red")]);
        assert!(given.take_buffering().unwrap().is_blocking);
        let refusal = given.finish().unwrap_err().to_string();
        assert_eq!(refusal, "the log driver test does not know the option colour here");
    }

    #[test]
    fn a_buffer_is_bounded_as_docker_says_it() {
        let buffering = |given: &[(&str, &str)]| options(given).take_buffering();
        let default = Buffering { is_blocking: false, bytes_max: 10 << 20, messages_max: usize::MAX };
        assert_eq!(buffering(&[]).unwrap(), default);
        assert_eq!(buffering(&[("max-buffer-size", "4m")]).unwrap().bytes_max, 4 << 20);
        for wrong in [("max-buffer-size", "much"), ("mode", "loud")] {
            buffering(&[wrong]).unwrap_err();
        }
        buffering(&[("mode", "blocking"), ("max-buffer-size", "4m")]).unwrap_err();
    }

    #[test]
    fn tags_name_the_container() {
        let container = Container {
            id: "0123456789abcdef".into(),
            machine_name: "ecs-web-1-main".into(),
            ..Container::default()
        };
        let tag = |text: &str| options(&[("tag", text)]).take_tag(&container, "{{.ID}}");
        assert_eq!(tag("{{.Name}}/{{.ID}}").unwrap(), "ecs-web-1-main/0123456789ab");
        assert_eq!(tag("").unwrap(), "0123456789ab");
        tag("{{.Colour}}").unwrap_err();
    }
}
