//! Previews of lifecycle policies. A preview stores only its policy, and is evaluated whenever it is read.

use barque_aws_protocol::shape::Timestamp;
use barque_context::Consistency;
use barque_service_kit::{Access, Action, Caller, Context, Error, Mutation, Page, Transaction, View, read};

use super::image_list::{find_all, has_status};
use super::{Api, PAGE_SIZE, access, lifecycle, registry_id};
use crate::lifecycle::{Expiry, LifecycleRules, images_in_use};
use crate::repository;
use crate::shapes::{
    GetLifecyclePolicyPreviewRequest, GetLifecyclePolicyPreviewResponse, ImageActionType,
    LifecyclePolicyPreviewResult, LifecyclePolicyPreviewStatus, LifecyclePolicyPreviewSummary,
    LifecyclePolicyRuleAction, LifecyclePolicyStorageClass, StartLifecyclePolicyPreviewRequest,
    StartLifecyclePolicyPreviewResponse, code, op,
};
use crate::stored::LifecyclePreview;

impl Mutation for op::StartLifecyclePolicyPreview {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "lifecyclePolicyText"];

    fn access(view: &View<'_>, input: &StartLifecyclePolicyPreviewRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &StartLifecyclePolicyPreviewRequest,
    ) -> Result<StartLifecyclePolicyPreviewResponse, Error> {
        let repository = repository::find(tx, &input.repository_name)?.name;
        let text = match &input.lifecycle_policy_text {
            Some(text) => text.clone(),
            None => lifecycle::find(tx, &repository)?.text,
        };
        LifecycleRules::parse(&text)?;
        let preview = LifecyclePreview { repository, text };
        tx.put(&preview)?;
        Ok(StartLifecyclePolicyPreviewResponse {
            lifecycle_policy_text: Some(preview.text),
            registry_id: registry_id(tx),
            repository_name: Some(preview.repository),
            status: Some(LifecyclePolicyPreviewStatus::Complete),
        })
    }
}

impl Action<op::GetLifecyclePolicyPreview> for Api {
    const FIELDS: &'static [&'static str] =
        &["registryId", "repositoryName", "imageIds", "filter", "maxResults", "nextToken"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &GetLifecyclePolicyPreviewRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &GetLifecyclePolicyPreviewRequest,
    ) -> Result<GetLifecyclePolicyPreviewResponse, Error> {
        let master = &context.master;
        let name = &input.repository_name;
        let page = Page::new("preview", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let status = input.filter.as_ref().and_then(|filter| filter.tag_status);
        read(master, Consistency::Linearizable, |view| {
            let repository = repository::find(view, name)?;
            let preview = view.get::<LifecyclePreview>(name)?.ok_or_else(|| {
                let message = format!("The repository with name '{name}' has no preview. Start one first.");
                Error::new(code::LIFECYCLE_POLICY_PREVIEW_NOT_FOUND, message)
            })?;
            let named = input.image_ids.as_ref().map(|ids| find_all(view, &repository, ids)).transpose()?;
            let in_use = images_in_use(master, view, &repository)?;
            let expiries = LifecycleRules::parse(&preview.text)?.evaluate(view, &repository, &in_use)?;
            let summary = LifecyclePolicyPreviewSummary {
                expiring_image_total_count: i32::try_from(expiries.len()).ok(),
                transitioning_image_total_counts: None,
            };
            let selected = expiries.into_iter().filter(|(digest, expiry)| {
                has_status(&expiry.tags, status)
                    && named.as_ref().is_none_or(|named| named.contains_key(digest))
            });
            let (results, next_token) =
                page.fill(selected.map(|(digest, expiry)| Ok((digest, describe(expiry)))))?;
            Ok(GetLifecyclePolicyPreviewResponse {
                lifecycle_policy_text: Some(preview.value.text),
                next_token,
                preview_results: Some(results),
                registry_id: registry_id(view),
                repository_name: Some(repository.name),
                status: Some(LifecyclePolicyPreviewStatus::Complete),
                summary: Some(summary),
            })
        })
        .await
    }
}

fn describe(Expiry { image, tags, rule_priority }: Expiry) -> LifecyclePolicyPreviewResult {
    LifecyclePolicyPreviewResult {
        action: Some(LifecyclePolicyRuleAction {
            target_storage_class: None,
            r#type: Some(ImageActionType::Expire),
        }),
        applied_rule_priority: Some(rule_priority),
        image_digest: Some(image.digest),
        image_pushed_at: Some(Timestamp::from_ms(image.pushed_at_ms)),
        image_tags: Some(tags),
        storage_class: Some(LifecyclePolicyStorageClass::Standard),
    }
}
