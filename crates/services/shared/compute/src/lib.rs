//! Launch templates, images and instances, which the EC2, Auto Scaling and Systems Manager APIs share.
//!
//! # Invariants
//! - User data is stored only encrypted.
//! - Storing an instance profile requires `iam:PassRole`. Storing user data requires
//!   `ecs:RegisterContainerInstance`, because it controls a machine that can join any cluster.
//! - A launch template always has its default version, and version numbers are never reused.
//!
//! # Not here
//! The APIs (`barque-ec2` and `barque-autoscaling`), and launching machines (the drivers in `barque`).
#![warn(missing_docs)]

pub mod image;

mod instance_type;
mod spec;

#[allow(clippy::all, clippy::pedantic, reason = "prost generates this code")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.compute.v1.rs"));
}

pub use instance_type::size_of;
pub use spec::{settings_access, user_data};
pub use stored::{
    Instance, LaunchSpec, LaunchTemplate, LaunchTemplateVersion, LifecycleAction, Phase, Source,
};

use barque_service_kit::{IndexEntry, Kind, Reference, Resource, StoreError, Stored, View};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The index of launch templates by name.
const BY_NAME: &str = "name";
/// The index of instances by the name of their group.
pub const BY_GROUP: &str = "group";
/// The index of launch template versions by idempotency token.
pub const BY_TOKEN: &str = "token";

/// Returns the resource kinds, which the `ec2` service registers.
#[must_use]
pub fn kinds() -> [Kind; 3] {
    [
        Kind::of::<Instance>(DESCRIPTORS),
        Kind::of::<LaunchTemplate>(DESCRIPTORS),
        Kind::of::<LaunchTemplateVersion>(DESCRIPTORS),
    ]
}

impl Resource for LaunchTemplate {
    const KIND: &'static str = "ec2:launch-template";
    const QUOTA: u32 = 5000;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::new(BY_NAME, &self.name)]
    }
}

impl Resource for LaunchTemplateVersion {
    const KIND: &'static str = "ec2:launch-template-version";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        version_id(&self.template, self.number)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::from_iter((!self.client_token.is_empty()).then(|| IndexEntry::new(BY_TOKEN, &self.client_token)))
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(LaunchTemplate::key(&self.template))]
    }
}

impl Resource for Instance {
    const KIND: &'static str = "ec2:instance";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::new(BY_GROUP, &self.group)]
    }
}

fn version_id(template: &str, number: i64) -> String {
    format!("{template}:{number:019}")
}

impl LaunchTemplate {
    /// Returns the template with this name.
    ///
    /// # Errors
    ///
    /// Returns an error if the template cannot be decoded.
    pub fn named(view: &View<'_>, name: &str) -> Result<Option<Self>, StoreError> {
        Ok(view.find::<Self>(BY_NAME, name, None).next().transpose()?.map(|stored| stored.value))
    }

    /// Returns the version that a number, `$Default` or `$Latest` selects.
    ///
    /// # Errors
    ///
    /// Returns an error if the version cannot be decoded.
    pub fn version(
        &self,
        view: &View<'_>,
        selector: &str,
    ) -> Result<Option<Stored<LaunchTemplateVersion>>, StoreError> {
        let number = match selector {
            "$Default" => Some(self.default_version),
            "$Latest" => Some(self.latest_version),
            number => number.parse().ok(),
        };
        number.map_or(Ok(None), |number| view.get(&version_id(&self.id, number)))
    }

    /// Returns all versions in ascending order.
    ///
    /// # Errors
    ///
    /// Returns an error if a version cannot be decoded.
    pub fn versions(&self, view: &View<'_>) -> Result<Vec<Stored<LaunchTemplateVersion>>, StoreError> {
        view.list(&format!("{}:", self.id), None).collect()
    }
}
