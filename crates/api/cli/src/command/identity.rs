//! Changes the properties that IAM users and roles have in common.

use crate::error::Error;
use crate::invoke::Invoker;
use barque_proto::types::v1::Tag;
use serde_json::{Value, json};

/// A user or a role.
pub(super) struct Identity<'a> {
    pub(super) client: &'a Invoker,
    /// `User` or `Role`.
    pub(super) kind: &'static str,
    pub(super) name: &'a str,
}

impl Identity<'_> {
    /// Runs an IAM operation on this identity. `input` is an object without the identity's name.
    pub(super) async fn call(&self, operation: &str, mut input: Value) -> Result<(), Error> {
        input[format!("{}Name", self.kind)] = self.name.into();
        self.client.call(&format!("iam:{operation}"), input).await.map(drop)
    }

    pub(super) async fn replace_tags(&self, wanted: &[Tag], current: &[Tag]) -> Result<(), Error> {
        let (set, removed) = super::tag::changes(wanted, current);

        if !removed.is_empty() {
            self.call(&format!("Untag{}", self.kind), json!({"TagKeys": removed})).await?;
        }
        if !set.is_empty() {
            let tags = Value::from_iter(set.iter().map(|tag| json!({"Key": tag.key, "Value": tag.value})));
            self.call(&format!("Tag{}", self.kind), json!({"Tags": tags})).await?;
        }
        Ok(())
    }

    /// Runs `changes`, and replaces the permissions boundary, which is a policy ARN or empty.
    ///
    /// A boundary is set first and removed last, so that the identity is never without it if a change fails.
    pub(super) async fn within_boundary(
        &self,
        wanted: &str,
        current: &str,
        changes: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let property = format!("{}PermissionsBoundary", self.kind);

        if wanted != current && !wanted.is_empty() {
            self.call(&format!("Put{property}"), json!({"PermissionsBoundary": wanted})).await?;
        }
        changes.await?;

        if wanted != current && wanted.is_empty() {
            self.call(&format!("Delete{property}"), json!({})).await?;
        }
        Ok(())
    }
}
