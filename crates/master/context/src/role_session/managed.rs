//! The sessions with which managed tasks pull their images.

use super::{DEFAULT_DURATION_S, RoleSession};
use crate::MasterContext;
use crate::access::directory::{Identity, Role};
use barque_model::{Scope, Task};

/// Returns the service-linked role of EKS. It is not in the directory, and no principal can assume it.
pub(super) fn role(scope: &Scope) -> Role {
    let arn = scope.global_arn("iam", "role/aws-service-role/eks.amazonaws.com/AWSServiceRoleForAmazonEKS");
    Role {
        identity: Identity { id: "AROAEKS".to_owned(), arn, ..Identity::default() },
        trust_policy: String::new(),
        trusted_ids: std::collections::BTreeMap::new(),
        max_session_duration_s: DEFAULT_DURATION_S,
    }
}

impl MasterContext {
    /// Returns a session that can only pull the images of a managed task, or `None` for any other task.
    pub(crate) fn managed_pull_session(&self, task: &Task) -> Option<RoleSession> {
        self.replica().with_state(|state| {
            let containers = &crate::managed::definition_of(state, task)?.spec.containers;
            let repositories = containers.iter().filter_map(|container| repository(&container.image));
            let session = RoleSession::new(
                state,
                &role(self.scope()),
                task.id.to_string(),
                self.replica().wall_clock(),
                DEFAULT_DURATION_S,
            );
            Some(RoleSession { managed_repositories: repositories.map(str::to_owned).collect(), ..session })
                .filter(|session| !session.managed_repositories.is_empty())
        })
    }
}

/// Returns the repository in `HOST/REPOSITORY[:TAG][@DIGEST]`.
fn repository(image: &str) -> Option<&str> {
    image.split_once('/')?.1.split([':', '@']).next()
}
