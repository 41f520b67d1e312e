//! Container instances as managed nodes: their IDs, targeting and `DescribeInstanceInformation`.

use std::collections::{BTreeMap, BTreeSet};

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_model::{ContainerInstance, InstanceId, attribute};
use barque_service_kit::{Access, Error, Query, View};

use crate::command::account_access;
use crate::shapes::{
    DescribeInstanceInformationRequest, DescribeInstanceInformationResult, InstanceInformation, PingStatus,
    PlatformType, ResourceType, code, op,
};

/// Maximum length of a host name that serves as an ID, so that a command's invocations fit in one log entry.
const ID_BYTES_MAX: usize = 128;
const PAGE_SIZE: i32 = 10;
/// Maximum number of filters per request, which bounds the work per instance.
const FILTERS_MAX: usize = 10;

/// Why an instance without [`attribute::RUN_COMMAND`] cannot run a command.
pub(crate) const NOT_ACCEPTING: &str = "The agent does not accept commands. Set `commands = true` \
                                        under `[operators]` in its configuration, and restart it.";

/// A container instance with its ID in the SSM API.
pub(crate) struct Node<'a> {
    pub(crate) id: String,
    pub(crate) instance: &'a ContainerInstance,
}

/// Returns the instances of all clusters, sorted by container instance ID. As on AWS, the hosts of `FARGATE`
/// tasks are not among them.
///
/// The ID is the host name, which ECS reports as `ec2InstanceId`. Agents choose their names, so instances that
/// share one get their container instance IDs instead, and neither receives a script meant for the other.
pub(crate) fn nodes<'a>(view: &'a View<'_>) -> Vec<Node<'a>> {
    let instances = || view.instances().iter().map(|each| &**each).filter(|each| !each.is_fargate());
    let mut counts = BTreeMap::<&str, usize>::new();
    instances().for_each(|instance| *counts.entry(&instance.name).or_default() += 1);
    let is_id = |name: &str| {
        counts.get(name) == Some(&1)
            && (1..=ID_BYTES_MAX).contains(&name.len())
            && !name.contains('/')
            && name.parse::<InstanceId>().is_err()
    };
    let id = |it: &ContainerInstance| if is_id(&it.name) { it.name.clone() } else { it.id.to_string() };
    instances().map(|instance| Node { id: id(instance), instance }).collect()
}

pub(crate) fn accepts_commands(instance: &ContainerInstance) -> bool {
    instance.attribute(attribute::RUN_COMMAND).is_some()
}

/// Returns the ARN by which policies name the instance with this host name.
pub(crate) fn arn(view: &View<'_>, name: &str) -> String {
    view.scope().arn("ec2", format_args!("instance/{name}"))
}

/// Returns whether `key` is valid in the targets of a command.
pub(crate) fn is_target_key(key: &str) -> bool {
    matches!(key, "InstanceIds" | "tag-key") || key.strip_prefix("tag:").is_some_and(|tag| !tag.is_empty())
}

/// Rejects a list of instance IDs that contains one twice.
pub(crate) fn check_distinct(ids: &[String]) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    ids.iter().find(|id| !seen.insert(*id)).map_or(Ok(()), |id| {
        let message = format!("The instance {} is specified more than once.", shorten(id));
        Err(Error::new(code::DUPLICATE_INSTANCE_ID, message))
    })
}

impl Node<'_> {
    /// Returns the permission to send a command to this instance.
    pub(crate) fn access(&self, view: &View<'_>) -> Access {
        Access::on(arn(view, &self.instance.name))
            .resource_tags(self.instance.tags.clone())
            .key("ecs:cluster", view.scope().cluster(&self.instance.cluster))
    }

    /// Returns whether the target or filter `key` has one of `values` for this instance.
    pub(crate) fn matches(&self, key: &str, values: &[String]) -> bool {
        let is_listed = |text: &str| values.iter().any(|value| value == text);
        let tags = &self.instance.tags;
        match key {
            "InstanceIds" => is_listed(&self.id),
            "AgentVersion" => is_listed(&self.instance.agent_version),
            "PingStatus" => is_listed(self.ping_status().as_str()),
            "PlatformTypes" => is_listed(PlatformType::Linux.as_str()),
            "ResourceType" => is_listed(ResourceType::EC2Instance.as_str()),
            "tag-key" => tags.iter().any(|tag| is_listed(&tag.key)),
            _ => tags.iter().any(|tag| key.strip_prefix("tag:") == Some(&tag.key) && is_listed(&tag.value)),
        }
    }

    fn ping_status(&self) -> PingStatus {
        if self.instance.connected { PingStatus::Online } else { PingStatus::ConnectionLost }
    }

    fn to_shape(&self, view: &View<'_>) -> InstanceInformation {
        let instance = self.instance;
        let last_ping = if instance.connected { view.now() } else { instance.connectivity_changed_at };
        InstanceInformation {
            instance_id: Some(self.id.clone()),
            computer_name: Some(instance.name.clone()),
            ip_address: instance.attribute(attribute::ADDRESS).map(str::to_owned),
            agent_version: Some(instance.agent_version.clone()),
            ping_status: Some(self.ping_status()),
            last_ping_date_time: Some(Timestamp::from_ms(last_ping.0)),
            platform_type: Some(PlatformType::Linux),
            resource_type: Some(ResourceType::EC2Instance),
            ..InstanceInformation::default()
        }
    }
}

fn parse_filters(input: &DescribeInstanceInformationRequest) -> Result<Vec<(&str, &[String])>, Error> {
    const KEYS: [&str; 4] = ["AgentVersion", "PingStatus", "PlatformTypes", "ResourceType"];
    let legacy = input.instance_information_filter_list.iter().flatten();
    let filters: Vec<(&str, &[String])> = legacy
        .map(|filter| (filter.key.as_str(), filter.value_set.as_slice()))
        .chain(input.filters.iter().flatten().map(|filter| (filter.key.as_str(), filter.values.as_slice())))
        .collect();
    if filters.len() > FILTERS_MAX {
        return Err(Error::invalid(format!("A request can contain at most {FILTERS_MAX} filters.")));
    }
    if let Some((key, _)) = filters.iter().find(|(key, _)| !is_target_key(key) && !KEYS.contains(key)) {
        let key = shorten(key);
        let keys = KEYS.join(", ");
        let message =
            format!("The filter key '{key}' is not supported. Use InstanceIds, {keys}, tag-key or tag:KEY.");
        return Err(Error::new(code::INVALID_FILTER_KEY, message));
    }
    Ok(filters)
}

impl Query for op::DescribeInstanceInformation {
    const FIELDS: &'static [&'static str] =
        &["Filters", "InstanceInformationFilterList", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(account_access(view))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let filters = parse_filters(input)?;
        let token = input.next_token.as_deref().filter(|token| !token.is_empty());
        let after = token.map(str::parse::<InstanceId>).transpose();
        let after =
            after.map_err(|_| Error::new(code::INVALID_NEXT_TOKEN, "The specified token isn't valid."))?;
        let mut matching = nodes(view).into_iter().filter(|node| {
            Some(node.instance.id) > after
                && accepts_commands(node.instance)
                && filters.iter().all(|(key, values)| node.matches(key, values))
        });
        let size = usize::try_from(input.max_results.unwrap_or(PAGE_SIZE)).unwrap_or_default();
        let page: Vec<Node<'_>> = matching.by_ref().take(size).collect();
        Ok(DescribeInstanceInformationResult {
            next_token: matching.next().and(page.last()).map(|last| last.instance.id.to_string()),
            instance_information_list: Some(page.iter().map(|node| node.to_shape(view)).collect()),
        })
    }
}
