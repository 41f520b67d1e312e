//! Manages pull-through cache rules.

use barque_aws_protocol::shape::Timestamp;
use barque_context::managed;
use barque_service_kit::{
    Access, Action, Caller, Code, Context, Error, Mutation, Page, Query, Transaction, View, transact,
};
use reqwest::Url;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;

use super::{PAGE_SIZE, non_empty, proposer, registry_id};
use crate::shapes::{
    self, CreatePullThroughCacheRuleRequest, CreatePullThroughCacheRuleResponse,
    DeletePullThroughCacheRuleRequest, DeletePullThroughCacheRuleResponse,
    DescribePullThroughCacheRulesRequest, DescribePullThroughCacheRulesResponse,
    UpdatePullThroughCacheRuleRequest, UpdatePullThroughCacheRuleResponse, UpstreamRegistry, code, op,
};
use crate::stored::PullThroughRule;

/// Maximum length of an upstream URL: a scheme, a DNS name and a port.
const URL_BYTES_MAX: usize = 270;

/// Performs the operations that read a rule's secret from Secrets Manager.
pub(crate) struct Rules;

impl Rules {
    /// Checks that the caller can read the secret, because the rule sends it to a host that the caller chooses.
    async fn check_secret(&self, context: &Context, arn: Option<&str>) -> Result<(), Error> {
        let Some(arn) = arn else { return Ok(()) };
        let input = json!({"SecretId": arn});
        let secret = context.services.invoke(
            &context.master,
            &context.requester,
            "secretsmanager:GetSecretValue",
            input,
        );
        let secret = secret.await.map_err(|error| {
            let code = match error.code.json_name() {
                _ if error.code.is_fault() || error.code == Code::Throttled => error.code,
                "ResourceNotFoundException" => code::SECRET_NOT_FOUND,
                "DecryptionFailure" => code::UNABLE_TO_DECRYPT_SECRET_VALUE,
                _ => code::UNABLE_TO_ACCESS_SECRET,
            };
            Error::new(code, format!("Failed to read the secret {arn}: {}", error.message))
        })?;
        // A partial ARN could later name a secret that the caller cannot read.
        if secret["ARN"] != arn {
            return Err(Error::invalid(
                "credentialArn must be the complete ARN of the secret, with its suffix.",
            ));
        }
        let value: Value =
            serde_json::from_str(secret["SecretString"].as_str().unwrap_or_default()).unwrap_or_default();
        if !(value["username"].is_string() && value["accessToken"].is_string()) {
            return Err(Error::invalid(format!(
                "The secret {arn} must be JSON with username and accessToken."
            )));
        }
        Ok(())
    }
}

impl PullThroughRule {
    fn check_upstream(&self) -> Result<(), Error> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte);
        let is_plain = self.upstream_url.len() <= URL_BYTES_MAX && self.upstream_url.bytes().all(is_plain);
        let is_valid = is_plain
            && Url::parse(&self.upstream_origin()).is_ok_and(|url| {
                let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
                let is_loopback =
                    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
                url.path() == "/" && (url.scheme() == "https" || url.scheme() == "http" && is_loopback)
            });
        let message = "upstreamRegistryUrl must be HOST[:PORT] of a registry that uses TLS, or http://HOST[:PORT] for \
                       a loopback address.";
        is_valid.then_some(()).ok_or_else(|| Error::new(code::UNSUPPORTED_UPSTREAM_REGISTRY, message))
    }

    fn describe(self, view: &View<'_>) -> shapes::PullThroughCacheRule {
        shapes::PullThroughCacheRule {
            created_at: Some(Timestamp::from_ms(self.created_at_ms)),
            credential_arn: non_empty(&self.credential_arn),
            ecr_repository_prefix: Some(self.prefix),
            registry_id: registry_id(view),
            updated_at: Some(Timestamp::from_ms(self.updated_at_ms)),
            upstream_registry: UpstreamRegistry::parse(&self.upstream_registry),
            upstream_registry_url: Some(self.upstream_url),
            upstream_repository_prefix: non_empty(&self.upstream_prefix),
            ..Default::default()
        }
    }
}

fn find(view: &View<'_>, prefix: &str) -> Result<PullThroughRule, Error> {
    view.get::<PullThroughRule>(prefix.trim_end_matches('/'))?.map(|rule| rule.value).ok_or_else(|| {
        let message = format!("No pull through cache rule has the repository prefix '{prefix}'.");
        Error::new(code::PULL_THROUGH_CACHE_RULE_NOT_FOUND, message)
    })
}

impl Action<op::CreatePullThroughCacheRule> for Rules {
    const FIELDS: &'static [&'static str] = &[
        "registryId",
        "ecrRepositoryPrefix",
        "upstreamRegistryUrl",
        "upstreamRegistry",
        "upstreamRepositoryPrefix",
        "credentialArn",
    ];

    fn access(view: &View<'_>, input: &CreatePullThroughCacheRuleRequest) -> Result<Vec<Access>, Error> {
        // Such a rule could fill the repositories from which EKS takes its images.
        let covers_eks = matches!(input.ecr_repository_prefix.split('/').next(), Some("eks" | "ROOT"));
        let images = Access::on(view.scope().arn("ecr", "repository/eks/*")).action(managed::IMAGES_ACTION);
        Ok([Access::default()].into_iter().chain(covers_eks.then_some(images)).collect())
    }

    async fn run(
        &self,
        context: &Context,
        input: &CreatePullThroughCacheRuleRequest,
    ) -> Result<CreatePullThroughCacheRuleResponse, Error> {
        let rule = PullThroughRule {
            prefix: input.ecr_repository_prefix.trim_end_matches('/').to_owned(),
            upstream_url: input.upstream_registry_url.clone(),
            upstream_registry: input.upstream_registry.map_or("", UpstreamRegistry::as_str).to_owned(),
            upstream_prefix: input
                .upstream_repository_prefix
                .as_deref()
                .unwrap_or_default()
                .trim_end_matches('/')
                .to_owned(),
            credential_arn: input.credential_arn.clone().unwrap_or_default(),
            ..PullThroughRule::default()
        };
        rule.check_upstream()?;
        self.check_secret(context, input.credential_arn.as_deref()).await?;
        let rule = transact(&context.master, &proposer(context), |tx| {
            if tx.get::<PullThroughRule>(&rule.prefix)?.is_some() {
                let message =
                    format!("A pull through cache rule with the repository prefix '{}' exists.", rule.prefix);
                return Err(Error::new(code::PULL_THROUGH_CACHE_RULE_ALREADY_EXISTS, message));
            }
            let rule =
                PullThroughRule { created_at_ms: tx.now().0, updated_at_ms: tx.now().0, ..rule.clone() };
            tx.put(&rule)?;
            Ok(rule.describe(tx))
        })
        .await?;
        Ok(CreatePullThroughCacheRuleResponse {
            created_at: rule.created_at,
            credential_arn: rule.credential_arn,
            ecr_repository_prefix: rule.ecr_repository_prefix,
            registry_id: rule.registry_id,
            upstream_registry: rule.upstream_registry,
            upstream_registry_url: rule.upstream_registry_url,
            upstream_repository_prefix: rule.upstream_repository_prefix,
            ..Default::default()
        })
    }
}

impl Action<op::UpdatePullThroughCacheRule> for Rules {
    const FIELDS: &'static [&'static str] = &["registryId", "ecrRepositoryPrefix", "credentialArn"];

    async fn run(
        &self,
        context: &Context,
        input: &UpdatePullThroughCacheRuleRequest,
    ) -> Result<UpdatePullThroughCacheRuleResponse, Error> {
        self.check_secret(context, input.credential_arn.as_deref()).await?;
        let rule = transact(&context.master, &proposer(context), |tx| {
            let old = find(tx, &input.ecr_repository_prefix)?;
            let credential_arn = input.credential_arn.clone().unwrap_or(old.credential_arn);
            let rule = PullThroughRule { credential_arn, updated_at_ms: tx.now().0, ..old };
            tx.put(&rule)?;
            Ok::<_, Error>(rule.describe(tx))
        })
        .await?;
        Ok(UpdatePullThroughCacheRuleResponse {
            credential_arn: rule.credential_arn,
            ecr_repository_prefix: rule.ecr_repository_prefix,
            registry_id: rule.registry_id,
            updated_at: rule.updated_at,
            upstream_repository_prefix: rule.upstream_repository_prefix,
            ..Default::default()
        })
    }
}

impl Query for op::DescribePullThroughCacheRules {
    const FIELDS: &'static [&'static str] =
        &["registryId", "ecrRepositoryPrefixes", "maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &DescribePullThroughCacheRulesRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        view: &View<'_>,
        input: &DescribePullThroughCacheRulesRequest,
    ) -> Result<DescribePullThroughCacheRulesResponse, Error> {
        let page = Page::new(
            "pull-through-rules",
            input.next_token.as_deref(),
            input.max_results.unwrap_or(PAGE_SIZE),
        )?;
        let entry = |rule: PullThroughRule| (rule.prefix.clone(), rule.describe(view));
        let rules: Result<BTreeMap<_, _>, Error> = match &input.ecr_repository_prefixes {
            Some(prefixes) => prefixes.iter().map(|prefix| find(view, prefix).map(entry)).collect(),
            None => view.list::<PullThroughRule>("", None).map(|rule| Ok(entry(rule?.value))).collect(),
        };
        let (rules, next_token) = page.fill(rules?.into_iter().map(Ok))?;
        Ok(DescribePullThroughCacheRulesResponse { next_token, pull_through_cache_rules: Some(rules) })
    }
}

impl Mutation for op::DeletePullThroughCacheRule {
    const FIELDS: &'static [&'static str] = &["registryId", "ecrRepositoryPrefix"];

    fn access(_: &View<'_>, _: &DeletePullThroughCacheRuleRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeletePullThroughCacheRuleRequest,
    ) -> Result<DeletePullThroughCacheRuleResponse, Error> {
        let rule = find(tx, &input.ecr_repository_prefix)?;
        tx.delete::<PullThroughRule>(&rule.prefix)?;
        let rule = rule.describe(tx);
        Ok(DeletePullThroughCacheRuleResponse {
            created_at: rule.created_at,
            credential_arn: rule.credential_arn,
            ecr_repository_prefix: rule.ecr_repository_prefix,
            registry_id: rule.registry_id,
            upstream_registry_url: rule.upstream_registry_url,
            upstream_repository_prefix: rule.upstream_repository_prefix,
            ..Default::default()
        })
    }
}
