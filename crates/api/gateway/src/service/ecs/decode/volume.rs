//! Volumes of task definitions.

use barque_model::Invalid;
use barque_model::volume::{
    DockerVolume, EfsVolume, FsxWindowsVolume, S3FilesVolume, Volume, VolumeScope, VolumeSource,
};

use super::number;
use crate::service::ecs::shapes;

/// One volume. It has one source at most.
pub(super) fn volume(given: shapes::Volume) -> Result<Volume, Invalid> {
    let name = given.name.unwrap_or_default();
    let path = given.host.and_then(|host| host.source_path).filter(|path| !path.is_empty());
    let mut sources = [
        path.map(|path| Ok(VolumeSource::Host(path))),
        given.docker_volume_configuration.map(|given| Ok(VolumeSource::Docker(docker(given)))),
        given.efs_volume_configuration.map(|given| efs(given).map(VolumeSource::Efs)),
        given
            .fsx_windows_file_server_volume_configuration
            .map(|given| Ok(VolumeSource::FsxWindows(fsx_windows(given)))),
        given.s3files_volume_configuration.map(|given| s3_files(given).map(VolumeSource::S3Files)),
        (given.configured_at_launch == Some(true)).then_some(Ok(VolumeSource::AtLaunch)),
    ]
    .into_iter()
    .flatten();
    let source = sources.next().transpose()?.unwrap_or_default();
    if sources.next().is_some() {
        return Err(Invalid::client(format!(
            "Only one volume configuration can be specified for volume '{name}'."
        )));
    }
    Ok(Volume { name, source })
}

fn docker(given: shapes::DockerVolumeConfiguration) -> DockerVolume {
    DockerVolume {
        scope: given.scope.as_deref().and_then(VolumeScope::parse),
        autoprovision: given.autoprovision,
        driver: given.driver.unwrap_or_default(),
        driver_options: given.driver_opts.unwrap_or_default(),
        labels: given.labels.unwrap_or_default(),
    }
}

fn efs(given: shapes::EFSVolumeConfiguration) -> Result<EfsVolume, Invalid> {
    let authorization = given.authorization_config.unwrap_or_default();
    let enabled = |word: String| word == "ENABLED";
    Ok(EfsVolume {
        file_system_id: given.file_system_id.unwrap_or_default(),
        root_directory: given.root_directory.unwrap_or_default(),
        transit_encryption: given.transit_encryption.map(enabled),
        transit_encryption_port: port(given.transit_encryption_port)?,
        access_point_id: authorization.access_point_id.unwrap_or_default(),
        iam: authorization.iam.map(enabled),
    })
}

fn fsx_windows(given: shapes::FSxWindowsFileServerVolumeConfiguration) -> FsxWindowsVolume {
    let authorization = given.authorization_config.unwrap_or_default();
    FsxWindowsVolume {
        file_system_id: given.file_system_id.unwrap_or_default(),
        root_directory: given.root_directory.unwrap_or_default(),
        credentials_parameter: authorization.credentials_parameter.unwrap_or_default(),
        domain: authorization.domain.unwrap_or_default(),
    }
}

fn s3_files(given: shapes::S3FilesVolumeConfiguration) -> Result<S3FilesVolume, Invalid> {
    Ok(S3FilesVolume {
        file_system_arn: given.file_system_arn.unwrap_or_default(),
        root_directory: given.root_directory.unwrap_or_default(),
        access_point_arn: given.access_point_arn.unwrap_or_default(),
        transit_encryption_port: port(given.transit_encryption_port)?,
    })
}

fn port(given: Option<i32>) -> Result<Option<u32>, Invalid> {
    given.map(|number| number::port("transitEncryptionPort", number).map(u32::from)).transpose()
}
