//! Decodes the volumes of task definitions.

use barque_model::Invalid;
use barque_model::volume::{
    DockerVolume, EfsVolume, FsxWindowsVolume, S3FilesVolume, Volume, VolumeConfiguration, VolumeScope,
    VolumeSource,
};

use super::number;
use crate::shapes;

/// Decodes a volume, which may have at most one source.
pub(super) fn volume(input: shapes::Volume) -> Result<Volume, Invalid> {
    let name = input.name.unwrap_or_default();
    let path = input.host.and_then(|host| host.source_path).filter(|path| !path.is_empty());
    let mut sources = [
        path.map(|path| Ok(VolumeSource::Host(path))),
        input.docker_volume_configuration.map(|input| Ok(VolumeSource::Docker(docker(input)))),
        input.efs_volume_configuration.map(|input| efs(input).map(VolumeSource::Efs)),
        input
            .fsx_windows_file_server_volume_configuration
            .map(|input| Ok(VolumeSource::FsxWindows(fsx_windows(input)))),
        input.s3files_volume_configuration.map(|input| s3_files(input).map(VolumeSource::S3Files)),
        (input.configured_at_launch == Some(true)).then_some(Ok(VolumeSource::AtLaunch)),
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

fn docker(input: shapes::DockerVolumeConfiguration) -> DockerVolume {
    DockerVolume {
        scope: input.scope.as_deref().and_then(VolumeScope::parse),
        autoprovision: input.autoprovision,
        driver: input.driver.unwrap_or_default(),
        driver_options: input.driver_opts.unwrap_or_default(),
        labels: input.labels.unwrap_or_default(),
    }
}

fn efs(input: shapes::EFSVolumeConfiguration) -> Result<EfsVolume, Invalid> {
    let authorization = input.authorization_config.unwrap_or_default();
    let enabled = |value: String| value == "ENABLED";
    Ok(EfsVolume {
        file_system_id: input.file_system_id.unwrap_or_default(),
        root_directory: input.root_directory.unwrap_or_default(),
        transit_encryption: input.transit_encryption.map(enabled),
        transit_encryption_port: port(input.transit_encryption_port)?,
        access_point_id: authorization.access_point_id.unwrap_or_default(),
        iam: authorization.iam.map(enabled),
    })
}

fn fsx_windows(input: shapes::FSxWindowsFileServerVolumeConfiguration) -> FsxWindowsVolume {
    let authorization = input.authorization_config.unwrap_or_default();
    FsxWindowsVolume {
        file_system_id: input.file_system_id.unwrap_or_default(),
        root_directory: input.root_directory.unwrap_or_default(),
        credentials_parameter: authorization.credentials_parameter.unwrap_or_default(),
        domain: authorization.domain.unwrap_or_default(),
    }
}

fn s3_files(input: shapes::S3FilesVolumeConfiguration) -> Result<S3FilesVolume, Invalid> {
    Ok(S3FilesVolume {
        file_system_arn: input.file_system_arn.unwrap_or_default(),
        root_directory: input.root_directory.unwrap_or_default(),
        access_point_arn: input.access_point_arn.unwrap_or_default(),
        transit_encryption_port: port(input.transit_encryption_port)?,
    })
}

fn port(input: Option<i32>) -> Result<Option<u32>, Invalid> {
    input.map(|number| number::port("transitEncryptionPort", number).map(u32::from)).transpose()
}

/// Decodes the `volumeConfigurations` of a task or a service.
pub(crate) fn configurations(
    input: Option<Vec<impl serde::Serialize>>,
) -> Result<Option<Vec<VolumeConfiguration>>, Invalid> {
    let decode = |entry: &_| {
        let entry = serde_json::to_value(entry).unwrap_or_default();
        let volume = &entry["managedEBSVolume"];
        if volume["terminationPolicy"]["deleteOnTermination"] == false {
            return Err(Invalid::parameter(
                "A volume is always deleted with its task. Omit deleteOnTermination.",
            ));
        }

        let specifications = volume["tagSpecifications"].as_array().into_iter().flatten();
        let mut tags = specifications.filter_map(|specification| specification["tags"].as_array()).flatten();
        if tags.any(|tag| tag["key"].is_null() || tag["value"].is_null()) {
            return Err(Invalid::parameter("Each of the tags in tagSpecifications needs a key and a value."));
        }

        Ok(VolumeConfiguration {
            name: entry["name"].as_str().unwrap_or_default().to_owned(),
            size_gib: volume["sizeInGiB"].as_u64().and_then(|size| size.try_into().ok()).unwrap_or_default(),
            verbatim: volume.to_string(),
        })
    };
    input.map(|entries| entries.iter().map(decode).collect()).transpose()
}
