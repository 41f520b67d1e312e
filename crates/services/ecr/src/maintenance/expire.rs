//! Applies lifecycle policies.

use barque_context::Consistency;
use barque_service_kit::control::{contain_row, decodable, skip_undecodable};
use barque_service_kit::{Resource, StoreError, Transaction, View, read, transact};
use std::collections::BTreeSet;

use super::Maintenance;
use crate::error::EcrError;
use crate::lifecycle::{Expiry, LifecycleRules, images_in_use, is_needed};
use crate::stored::{Image, LifecyclePolicy, Repository};
use crate::{HOUR_MS, repository};

/// Minimum time between two updates of `lastEvaluatedAt`, which keeps idle passes out of the log.
const RECORD_INTERVAL_MS: u64 = HOUR_MS;

impl Maintenance<'_> {
    /// Deletes the images that lifecycle policies expire.
    ///
    /// # Errors
    ///
    /// Returns the last error. The failure of one repository does not stop the others.
    pub async fn expire_images(&self) -> Result<(), EcrError> {
        let list = |view: &View<'_>| {
            Ok(view.list::<LifecyclePolicy>("", None).filter_map(decodable).map(|each| each.value).collect())
        };
        let policies: Result<Vec<_>, StoreError> = read(self.master, Consistency::Linearizable, list).await;
        let mut outcome = Ok(());
        for policy in policies? {
            let applied = contain_row(LifecyclePolicy::key(&policy.repository), self.apply(&policy)).await;
            match applied.unwrap_or(Ok(())) {
                Ok(()) | Err(EcrError::RepositoryNotFound(_)) => {}
                Err(EcrError::Store(error @ StoreError::Undecodable { .. })) => {
                    skip_undecodable::<()>(Err(error))?;
                }
                Err(error) => outcome = Err(error),
            }
            tokio::task::yield_now().await;
        }
        outcome
    }

    async fn apply(&self, policy: &LifecyclePolicy) -> Result<(), EcrError> {
        let Self { master, caller, .. } = self;
        let rules = LifecycleRules::parse(&policy.text).map_err(|error| StoreError::Undecodable {
            key: LifecyclePolicy::key(&policy.repository),
            reason: error.to_string(),
        })?;
        let (expiries, repository) = read(master, Consistency::Stale, |view| {
            let repository = repository::find(view, &policy.repository)?;
            // `expire` skips the images in use, so a repository without candidates needs no scan of the tasks.
            Ok::<_, EcrError>((rules.evaluate(view, &repository, &BTreeSet::new())?, repository))
        })
        .await?;
        // Subjects precede their artifacts, which stay if their subject does.
        let mut expiries: Vec<_> = expiries.into_values().collect();
        expiries.sort_by_key(|expiry| !expiry.image.subject.is_empty());
        for expiry in &expiries {
            if transact(master, caller, |tx| self.expire(tx, policy, &repository, expiry)).await? {
                let Expiry { image: Image { digest, .. }, tags, rule_priority } = expiry;
                tracing::info!(
                    repository = repository.name,
                    digest,
                    ?tags,
                    rule_priority,
                    "expired an image"
                );
            }
        }
        if policy.evaluated_at_ms + RECORD_INTERVAL_MS > master.replica().now().0 {
            return Ok(());
        }
        transact(master, caller, |tx| {
            if is_current(tx, policy)? {
                tx.put(&LifecyclePolicy { evaluated_at_ms: tx.now().0, ..policy.clone() })?;
            }
            Ok(())
        })
        .await
    }

    /// Deletes an image, unless it, its use or the policy has changed since the evaluation. Returns whether it did.
    fn expire(
        &self,
        tx: &mut Transaction<'_>,
        policy: &LifecyclePolicy,
        repository: &Repository,
        Expiry { image, tags, .. }: &Expiry,
    ) -> Result<bool, EcrError> {
        repository::refresh(tx, repository)?;
        let is_due = is_current(tx, policy)?
            && tx.get::<Image>(&image.id())?.is_some_and(|current| current.value == *image)
            && image.tags(tx)? == *tags
            && (!tags.is_empty() || tx.get::<Image>(&repository.content_id(&image.subject))?.is_none())
            && !is_needed(tx, image, &images_in_use(self.master, tx, repository)?);
        Ok(is_due && tx.delete::<Image>(&image.id())?)
    }
}

fn is_current(view: &View<'_>, policy: &LifecyclePolicy) -> Result<bool, StoreError> {
    Ok(view.get::<LifecyclePolicy>(&policy.repository)?.is_some_and(|current| current.text == policy.text))
}
