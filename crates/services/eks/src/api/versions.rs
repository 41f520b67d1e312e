//! The Kubernetes versions that the API offers.

use super::{PLATFORM_VERSION, invalid, page};
use crate::shapes::{
    ClusterVersionInformation, ClusterVersionStatus, DescribeClusterVersionsResponse, VersionStatus, op,
};
use crate::version::{DEFAULT, SUPPORTED, minor};
use barque_aws_protocol::protocol::shorten;
use barque_service_kit::{Access, Error, Query, View};

/// How many minor versions a kubelet may be behind its API server.
pub(super) const SKEW_MAX: u32 = 3;

/// Returns the minor number of a supported version.
pub(super) fn check(version: &str) -> Result<u32, Error> {
    minor(version).filter(|_| SUPPORTED.contains(&version)).ok_or_else(|| {
        let version = shorten(version);
        let supported = SUPPORTED.join(", ");
        invalid(format!("unsupported Kubernetes version {version}. The supported versions are: {supported}."))
    })
}

impl Query for op::DescribeClusterVersions {
    const FIELDS: &'static [&'static str] = &[
        "clusterType=eks",
        "clusterVersions",
        "defaultOnly",
        "includeAll",
        "maxResults",
        "nextToken",
        "status",
        "versionStatus",
    ];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let status = ClusterVersionStatus::StandardSupport;
        let version_status = VersionStatus::StandardSupport;
        let named = input.cluster_versions.as_deref().unwrap_or_default();
        let is_selected = |version: &String| {
            (named.is_empty() || named.contains(version))
                && (input.default_only != Some(true) || *version == DEFAULT)
                && input.status.is_none_or(|wanted| wanted == status)
                && input.version_status.is_none_or(|wanted| wanted == version_status)
        };
        let describe = |version: String| ClusterVersionInformation {
            default_version: Some(version == DEFAULT),
            cluster_version: Some(version),
            cluster_type: Some("eks".to_owned()),
            default_platform_version: Some(PLATFORM_VERSION.to_owned()),
            status: Some(status),
            version_status: Some(version_status),
            ..Default::default()
        };
        // The newest comes first, and a page needs ascending keys.
        let key = |version: &str| format!("{:010}", u32::MAX - minor(version).unwrap_or_default());
        let versions = SUPPORTED.map(str::to_owned).into_iter().rev().filter(is_selected);
        let (versions, next_token) = page("versions", input.next_token.as_ref(), input.max_results)?
            .fill(versions.map(|version| Ok((key(&version), describe(version)))))?;
        Ok(DescribeClusterVersionsResponse { cluster_versions: Some(versions), next_token })
    }
}
