//! Encodes the volumes of task definitions.

use barque_model::volume::{
    DockerVolume, EfsVolume, FsxWindowsVolume, S3FilesVolume, Volume, VolumeConfiguration, VolumeSource,
};

use super::scalar::{count, text};
use crate::shapes;

pub(super) fn volume(volume: &Volume) -> shapes::Volume {
    let mut shape = shapes::Volume { name: Some(volume.name.clone()), ..Default::default() };
    match &volume.source {
        VolumeSource::Scratch => shape.host = Some(shapes::HostVolumeProperties::default()),
        VolumeSource::Host(path) => {
            shape.host = Some(shapes::HostVolumeProperties { source_path: Some(path.clone()) });
        }
        VolumeSource::Docker(config) => shape.docker_volume_configuration = Some(docker(config)),
        VolumeSource::Efs(config) => shape.efs_volume_configuration = Some(efs(config)),
        VolumeSource::FsxWindows(config) => {
            shape.fsx_windows_file_server_volume_configuration = Some(fsx_windows(config));
        }
        VolumeSource::S3Files(config) => shape.s3files_volume_configuration = Some(s3_files(config)),
        VolumeSource::AtLaunch => shape.configured_at_launch = Some(true),
    }
    shape
}

fn docker(docker: &DockerVolume) -> shapes::DockerVolumeConfiguration {
    let options = &docker.driver_options;
    let labels = &docker.labels;
    shapes::DockerVolumeConfiguration {
        scope: docker.scope.map(|scope| scope.to_string()),
        autoprovision: docker.autoprovision,
        driver: text(&docker.driver),
        driver_opts: (!options.is_empty()).then(|| options.clone()),
        labels: (!labels.is_empty()).then(|| labels.clone()),
    }
}

fn enabled(is_enabled: bool) -> String {
    (if is_enabled { "ENABLED" } else { "DISABLED" }).to_owned()
}

fn efs(efs: &EfsVolume) -> shapes::EFSVolumeConfiguration {
    let authorization = shapes::EFSAuthorizationConfig {
        access_point_id: text(&efs.access_point_id),
        iam: efs.iam.map(enabled),
    };
    let is_authorized = authorization.access_point_id.is_some() || authorization.iam.is_some();
    shapes::EFSVolumeConfiguration {
        file_system_id: Some(efs.file_system_id.clone()),
        root_directory: text(&efs.root_directory),
        transit_encryption: efs.transit_encryption.map(enabled),
        transit_encryption_port: efs.transit_encryption_port.and_then(count),
        authorization_config: is_authorized.then_some(authorization),
    }
}

fn fsx_windows(fsx: &FsxWindowsVolume) -> shapes::FSxWindowsFileServerVolumeConfiguration {
    shapes::FSxWindowsFileServerVolumeConfiguration {
        file_system_id: Some(fsx.file_system_id.clone()),
        root_directory: Some(fsx.root_directory.clone()),
        authorization_config: Some(shapes::FSxWindowsFileServerAuthorizationConfig {
            credentials_parameter: Some(fsx.credentials_parameter.clone()),
            domain: Some(fsx.domain.clone()),
        }),
    }
}

fn s3_files(files: &S3FilesVolume) -> shapes::S3FilesVolumeConfiguration {
    shapes::S3FilesVolumeConfiguration {
        file_system_arn: Some(files.file_system_arn.clone()),
        root_directory: text(&files.root_directory),
        access_point_arn: text(&files.access_point_arn),
        transit_encryption_port: files.transit_encryption_port.and_then(count),
    }
}

/// Encodes the `volumeConfigurations` of a service revision, unless it has none.
pub(crate) fn configurations(
    volumes: &[VolumeConfiguration],
) -> Option<Vec<shapes::ServiceVolumeConfiguration>> {
    let encode = |volume: &VolumeConfiguration| shapes::ServiceVolumeConfiguration {
        name: Some(volume.name.clone()),
        managed_ebs_volume: Some(shapes::ServiceManagedEBSVolumeConfiguration {
            size_in_gi_b: volume.size_gib.try_into().ok(),
            ..serde_json::from_str(&volume.verbatim).unwrap_or_default()
        }),
    };
    (!volumes.is_empty()).then(|| volumes.iter().map(encode).collect())
}
