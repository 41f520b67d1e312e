//! The sessions of the instances that Auto Scaling groups launch.

use super::{DEFAULT_DURATION_S, RoleSession, ServiceRole, SessionCredentials};
use crate::{MasterContext, OperationError};

impl MasterContext {
    /// Issues credentials of an instance profile's role to the EC2 instance `instance_id`. They last one hour.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the profile has no role that trusts `ec2.amazonaws.com`.
    pub fn instance_credentials(
        &self,
        profile: &str,
        instance_id: &str,
    ) -> Result<SessionCredentials, OperationError> {
        let scope = self.scope();
        let arn = scope.arn("ec2", format_args!("instance/{instance_id}"));
        let session = self.replica().with_state(|state| {
            let role = self.check_service_trust(state, ServiceRole::InstanceProfile(profile), &arn)?;
            let name = instance_id.to_owned();
            Ok::<_, OperationError>(RoleSession::new(
                state,
                &role,
                name,
                self.replica().wall_clock(),
                DEFAULT_DURATION_S,
            ))
        })?;
        self.session_credentials(&RoleSession { is_detached: true, ..session })
    }
}
