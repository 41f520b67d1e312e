//! The names and tags of a project's resources. They identify deployed projects, so they must not change.

use sha2::{Digest, Sha256};

/// The tag of every resource that belongs to a project. Its value is [`Names::owner`].
pub const PROJECT_TAG: &str = "barque:compose-project";
/// The tag of ECS services and task definitions whose value is the name of the Compose service.
pub const SERVICE_TAG: &str = "barque:compose-service";
/// The tag of a REPLICA service that holds the number of tasks to which `start` returns it.
pub const REPLICAS_TAG: &str = "barque:compose-replicas";
/// The label of the volumes that a project has created. Its value is [`Names::owner`].
pub const PROJECT_LABEL: &str = "barque.compose.project";
/// The label of an anonymous volume. Its value is the name of the Compose service.
pub const SERVICE_LABEL: &str = "barque.compose.service";
/// The label of a volume that stands for a bind mount. As in Docker Compose, `down` never deletes its data.
pub const DIRECTORY_LABEL: &str = "barque.compose.directory";

/// A project in a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names {
    /// The name of the ECS cluster.
    pub cluster: String,
    /// The name of the project: lowercase letters, digits, hyphens and underscores.
    pub project: String,
}

impl Names {
    /// Returns `CLUSTER/PROJECT`.
    #[must_use]
    pub fn owner(&self) -> String {
        format!("{}/{}", self.cluster, self.project)
    }

    /// Returns the name of a service's ECS service and task definition family.
    #[must_use]
    pub fn service(&self, service: &str) -> String {
        format!("{}-{}", self.project, service.replace('.', "-"))
    }

    /// Returns the host name of a service that sets none. It has the form of a Docker container's.
    pub(crate) fn hostname(&self, service: &str) -> String {
        format!("{:.12}", digest(&format!("{}/{service}", self.owner())))
    }

    /// Returns the name of the execution role.
    #[must_use]
    pub fn role(&self) -> String {
        format!("compose-{:.46}-{:.8}", self.project, digest(&self.owner()))
    }

    /// Returns the name of the log group.
    #[must_use]
    pub fn log_group(&self) -> String {
        format!("/compose/{}", self.owner())
    }

    /// Returns the prefix of the names of the project's secrets.
    #[must_use]
    pub fn secret_prefix(&self) -> String {
        format!("compose/{}/", self.owner())
    }

    /// Returns the path of the parameters that record completed jobs.
    #[must_use]
    pub fn jobs_path(&self) -> String {
        format!("/compose/{}/jobs/{}", self.cluster, self.project)
    }

    /// Returns the name of a network's security group. Projects can share networks.
    #[must_use]
    pub fn network_group(&self, network: &str) -> String {
        format!("compose.{}.{network}", self.cluster)
    }

    /// Returns the name of the load balancer's security group.
    #[must_use]
    pub fn load_balancer_group(&self) -> String {
        format!("compose-lb.{}.{}", self.cluster, self.project)
    }

    /// Returns the name of the security group that admits the load balancer to tasks.
    #[must_use]
    pub fn targets_group(&self) -> String {
        format!("compose-targets.{}.{}", self.cluster, self.project)
    }

    /// Returns the name of the load balancer.
    #[must_use]
    pub fn load_balancer(&self) -> String {
        self.elb_name(&self.project, "")
    }

    /// Returns the name of the load balancer of the project's sites.
    #[must_use]
    pub fn site_load_balancer(&self) -> String {
        self.elb_name(&self.project, "sites")
    }

    /// Returns whether one of the project's target groups can have this name.
    #[must_use]
    pub fn could_name_target_group(&self, name: &str) -> bool {
        self.load_balancer().rsplit_once('-').is_some_and(|(stem, _)| name.starts_with(stem))
    }

    /// Returns a name that Elastic Load Balancing accepts, and that differs for each project and `identity`.
    pub(crate) fn elb_name(&self, stem: &str, identity: &str) -> String {
        let stem = stem.replace(['_', '.'], "-").replace("internal", "int");
        format!("{stem:.23}-{:.8}", digest(&format!("{}/{identity}", self.owner())))
    }

    /// Returns the name of the repository of a service's image.
    #[must_use]
    pub fn repository(&self, service: &str) -> String {
        let words = |name: &str| {
            let lowercase = name.to_ascii_lowercase();
            let words = lowercase.split(['-', '_', '.']).filter(|word| !word.is_empty());
            words.collect::<Vec<_>>().join("-")
        };
        format!("{}/{}", words(&self.project), words(service))
    }
}

/// Converts text to a project name, as Docker Compose does.
pub(crate) fn normalize(text: &str) -> String {
    let name = text.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it), "");
    name.trim_start_matches(['-', '_']).to_owned()
}

/// Returns whether the specification allows `text` as the name of a service, network, volume or secret.
pub(crate) fn is_identifier(text: &str) -> bool {
    (1..=128).contains(&text.len()) && text.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
}

/// Replaces the characters of `text` that are neither alphanumeric nor in `allowed`. Different texts stay different.
pub(crate) fn sanitize(text: &str, allowed: &str) -> String {
    let clean = text.replace(|it: char| !it.is_ascii_alphanumeric() && !allowed.contains(it), "-");
    if clean == text && text.len() <= 100 { clean } else { format!("{clean:.100}-{:.8}", digest(text)) }
}

fn digest(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}
