//! Volumes of task definitions.

use barque_model::volume::{
    DockerVolume, EfsVolume, FsxWindowsVolume, S3FilesVolume, Volume, VolumeScope, VolumeSource,
};
use barque_proto::types::v1 as wire;
use barque_proto::types::v1::volume::Source;

use crate::convert::{FromProto, ToProto, parse_optional_enum, same_fields};
use crate::error::DecodeError;

impl ToProto for Volume {
    type Proto = wire::Volume;

    fn to_proto(&self) -> wire::Volume {
        let source = match &self.source {
            VolumeSource::Scratch => None,
            VolumeSource::Host(path) => Some(Source::HostPath(path.clone())),
            VolumeSource::Docker(docker) => Some(Source::Docker(docker.to_proto())),
            VolumeSource::Efs(efs) => Some(Source::Efs(efs.to_proto())),
            VolumeSource::FsxWindows(fsx) => Some(Source::FsxWindows(fsx.to_proto())),
            VolumeSource::S3Files(files) => Some(Source::S3Files(files.to_proto())),
            VolumeSource::AtLaunch => Some(Source::AtLaunch(wire::VolumeAtLaunch {})),
        };
        wire::Volume { name: self.name.clone(), source }
    }
}

impl FromProto for Volume {
    type Proto = wire::Volume;

    fn from_proto(proto: wire::Volume) -> Result<Self, DecodeError> {
        let source = match proto.source {
            None => VolumeSource::Scratch,
            Some(Source::HostPath(path)) => VolumeSource::Host(path),
            Some(Source::Docker(docker)) => VolumeSource::Docker(DockerVolume::from_proto(docker)?),
            Some(Source::Efs(efs)) => VolumeSource::Efs(EfsVolume::from_proto(efs)?),
            Some(Source::FsxWindows(fsx)) => VolumeSource::FsxWindows(FsxWindowsVolume::from_proto(fsx)?),
            Some(Source::S3Files(files)) => VolumeSource::S3Files(S3FilesVolume::from_proto(files)?),
            Some(Source::AtLaunch(wire::VolumeAtLaunch {})) => VolumeSource::AtLaunch,
        };
        Ok(Self { name: proto.name, source })
    }
}

impl ToProto for DockerVolume {
    type Proto = wire::DockerVolume;

    fn to_proto(&self) -> wire::DockerVolume {
        let Self { scope, autoprovision, driver, driver_options, labels } = self.clone();
        let scope = scope.map_or("", VolumeScope::as_str).to_owned();
        wire::DockerVolume { scope, autoprovision, driver, driver_options, labels }
    }
}

impl FromProto for DockerVolume {
    type Proto = wire::DockerVolume;

    fn from_proto(proto: wire::DockerVolume) -> Result<Self, DecodeError> {
        let wire::DockerVolume { scope, autoprovision, driver, driver_options, labels } = proto;
        let scope = parse_optional_enum(&scope, "scope", VolumeScope::parse)?;
        Ok(Self { scope, autoprovision, driver, driver_options, labels })
    }
}

same_fields!(EfsVolume {
    file_system_id,
    root_directory,
    transit_encryption,
    transit_encryption_port,
    access_point_id,
    iam,
});
same_fields!(FsxWindowsVolume { file_system_id, root_directory, credentials_parameter, domain });
same_fields!(S3FilesVolume { file_system_arn, root_directory, access_point_arn, transit_encryption_port });
