use barque_proto::types::v1 as types;
use barque_proto::types::v1::volume::Source;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Volume {
    name: String,
    host: Option<Host>,
    docker_volume_configuration: Option<Docker>,
    efs_volume_configuration: Option<Efs>,
    configured_at_launch: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Host {
    source_path: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Docker {
    scope: String,
    autoprovision: Option<bool>,
    driver: String,
    driver_opts: BTreeMap<String, String>,
    labels: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Efs {
    file_system_id: String,
    root_directory: String,
    transit_encryption: Option<String>,
    transit_encryption_port: Option<u32>,
    authorization_config: Authorization,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Authorization {
    access_point_id: String,
    iam: Option<String>,
}

impl Volume {
    pub(super) fn proto(self) -> types::Volume {
        let path = self.host.map(|host| host.source_path).filter(|path| !path.is_empty());
        let source = match (path, self.docker_volume_configuration, self.efs_volume_configuration) {
            (Some(path), _, _) => Some(Source::HostPath(path)),
            (_, Some(docker), _) => Some(Source::Docker(docker.proto())),
            (_, _, Some(efs)) => Some(Source::Efs(efs.proto())),
            _ => self.configured_at_launch.then_some(Source::AtLaunch(types::VolumeAtLaunch {})),
        };
        types::Volume { name: self.name, source }
    }
}

impl Docker {
    fn proto(self) -> types::DockerVolume {
        types::DockerVolume {
            scope: self.scope,
            autoprovision: self.autoprovision,
            driver: self.driver,
            driver_options: self.driver_opts,
            labels: self.labels,
        }
    }
}

impl Efs {
    fn proto(self) -> types::EfsVolume {
        let enabled = |word: String| word == "ENABLED";
        types::EfsVolume {
            file_system_id: self.file_system_id,
            root_directory: self.root_directory,
            transit_encryption: self.transit_encryption.map(enabled),
            transit_encryption_port: self.transit_encryption_port,
            access_point_id: self.authorization_config.access_point_id,
            iam: self.authorization_config.iam.map(enabled),
        }
    }
}
