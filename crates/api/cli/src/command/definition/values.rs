//! Parses variables, sizes and mounts in Docker's syntax.

use crate::error::Error;
use barque_model::persistent_volume::{EXCLUSIVE, LABEL};
use barque_proto::types::v1::volume::Source;
use barque_proto::types::v1::{DockerVolume, MountPoint, TaskDefinitionSpec, Volume};
use sha2::{Digest, Sha256};

/// Parses `NAME=VALUE`, or `NAME` for a variable of this process. Returns `None` if the process lacks it.
pub(crate) fn variable(text: &str) -> Option<(String, String)> {
    match text.split_once('=') {
        Some((name, value)) => Some((name.to_owned(), value.to_owned())),
        None => Some((text.to_owned(), std::env::var(text).ok()?)),
    }
}

/// Parses a file of `docker run --env-file`, in which quotes are part of the value.
pub(super) fn variables_of_file(text: &str) -> impl Iterator<Item = (String, String)> {
    text.lines().map(str::trim_start).filter(|line| !line.starts_with('#')).filter_map(variable)
}

pub(super) fn mebibytes(text: &str) -> Result<u32, Error> {
    let (digits, unit) = text.split_at(text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len()));
    let factor = match unit.to_ascii_lowercase().as_str() {
        "" | "m" | "mb" | "mib" => Some(1),
        "g" | "gb" | "gib" => Some(1024),
        _ => None,
    };

    let size_mib = factor.and_then(|factor| digits.parse::<u32>().ok()?.checked_mul(factor));
    size_mib.ok_or_else(|| Error::Input("expected a size such as 512m or 2g".into()))
}

/// The value of `--volume`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mount {
    source: String,
    target: String,
    is_read_only: bool,
    /// Whether only one task may use the volume at a time.
    pub(super) is_exclusive: bool,
}

impl Mount {
    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        let invalid = |message: &str| Err(Error::Input(message.into()));
        let (source, target, option) = match *text.split(':').collect::<Vec<_>>() {
            [source, target] => (source, target, "rw"),
            [source, target, option @ ("rw" | "ro" | EXCLUSIVE)] => (source, target, option),
            _ => {
                return invalid(
                    "expected SOURCE:PATH, which :ro or :exclusive may follow, such as db:/var/lib/db",
                );
            }
        };
        let is_read_only = option == "ro";
        let is_exclusive = option == EXCLUSIVE;

        if !target.starts_with('/') {
            return invalid("the path in the container must be absolute");
        }
        if source.is_empty() || source.starts_with(['.', '~']) {
            return invalid(
                "the task may run on another machine, so name a volume or an absolute path of its instance; \
                 `barque cp` copies local files",
            );
        }
        if is_exclusive && source.starts_with('/') {
            return invalid("only a named volume can be exclusive");
        }
        Ok(Self { source: source.into(), target: target.into(), is_read_only, is_exclusive })
    }

    pub(super) fn is_host_path(&self) -> bool {
        self.source.starts_with('/')
    }

    /// Mounts the source in the container at `index`, in place of any other mount at the same path.
    pub(super) fn add_to(&self, spec: &mut TaskDefinitionSpec, index: usize) {
        let volume = self.volume();
        let points = &mut spec.containers[index].mount_points;
        let position = points.iter().position(|point| point.container_path == self.target);
        let replaced = position.map(|position| points.remove(position).source_volume);
        points.push(MountPoint {
            source_volume: volume.name.clone(),
            container_path: self.target.clone(),
            read_only: Some(self.is_read_only),
        });

        // A persistent volume binds the task to its home even if no container mounts it.
        let mut points = spec.containers.iter().flat_map(|container| &container.mount_points);
        if let Some(unused) = replaced.filter(|name| !points.any(|point| point.source_volume == *name)) {
            spec.volumes.retain(|other| other.name != unused);
        }
        match spec.volumes.iter_mut().find(|other| other.name == volume.name).map(|other| &mut other.source) {
            None => spec.volumes.push(volume),
            Some(Some(Source::Docker(docker))) if self.is_exclusive => {
                docker.labels.insert(LABEL.into(), EXCLUSIVE.into());
            }
            Some(_) => {}
        }
    }

    fn volume(&self) -> Volume {
        if self.is_host_path() {
            let name = format!("host-{:.12}", hex::encode(Sha256::digest(&self.source)));
            return Volume { name, source: Some(Source::HostPath(self.source.clone())) };
        }

        let sharing = if self.is_exclusive { EXCLUSIVE } else { "true" };
        let docker = DockerVolume {
            scope: "shared".into(),
            autoprovision: Some(true),
            driver: "local".into(),
            labels: [(LABEL.into(), sharing.into())].into(),
            ..DockerVolume::default()
        };
        Volume { name: self.source.clone(), source: Some(Source::Docker(docker)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sizes_and_variable_files() {
        assert_eq!(["64", "512m", "2G"].map(|text| mebibytes(text).unwrap()), [64, 512, 2048]);
        assert!(["", "g", "1.5g", "4294967295g", "ü"].iter().all(|text| mebibytes(text).is_err()));

        let variables: Vec<_> = variables_of_file("# note\n\n  A=\"b=c\"\nBARQUE_UNSET_VARIABLE\n").collect();
        assert_eq!(variables, [("A".to_owned(), "\"b=c\"".to_owned())]);
    }

    #[test]
    fn mount_replaces_the_one_at_its_path() {
        let mut spec = TaskDefinitionSpec { containers: vec![Default::default()], ..Default::default() };
        for text in ["old:/data", "new:/data", "new:/data:ro"] {
            Mount::parse(text).unwrap().add_to(&mut spec, 0);
        }

        assert_eq!(Vec::from_iter(spec.volumes.iter().map(|volume| &volume.name)), ["new"]);
        assert_eq!(Vec::from_iter(spec.containers[0].mount_points.iter().map(MountPoint::read_only)), [true]);
        assert!(
            ["/data", "./a:/data", "a:data", "a:/data:z", "/a:/data:exclusive"]
                .iter()
                .all(|text| Mount::parse(text).is_err())
        );
    }
}
