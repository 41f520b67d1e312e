//! Log groups and their retention.

use crate::shapes::LogGroupSummary;
use barque_aws_protocol::shape::Empty;
use barque_chunks::{Block, Selection};
use barque_context::Consistency;
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{
    Access, Action, Caller, Context, Error, IndexEntry, Mutation, Page, Query, Resource, StoreError,
    Transaction, View, read, tags,
};

use crate::access::{arn, identified, on_group};
use crate::shapes::{
    CreateLogGroupRequest, DeleteLogGroupRequest, DeleteRetentionPolicyRequest, DescribeLogGroupsRequest,
    DescribeLogGroupsResponse, LogGroup, LogGroupClass, PutLogGroupDeletionProtectionRequest,
    PutRetentionPolicyRequest, code, op,
};
use crate::stored::{Group, MetricFilter};
use crate::{Api, DAY_MS, LOGS, long, policy};

const UID_INDEX: &str = "uid";
/// A UID is short, because each chunk's row repeats it.
const UID_LENGTH: usize = 10;
const UID_ALPHABET: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const RETENTIONS_DAYS: [u32; 22] =
    [1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1096, 1827, 2192, 2557, 2922, 3288, 3653];

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: Group::KIND,
    id: |_, group| group["logGroupName"].as_str().map(str::to_owned),
    fields: &[
        Field::new("logGroupClass", "The group behaves like a standard one.").default_json(r#""STANDARD""#)
    ],
    written_by: &["CreateLogGroup"],
    returned_by: &[("DescribeLogGroups", "logGroups"), ("ListLogGroups", "logGroups")],
};

impl Resource for Group {
    const KIND: &'static str = "logs:group";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(UID_INDEX, &self.uid)]
    }
}

impl Group {
    pub(crate) fn find(view: &View<'_>, name: &str) -> Result<Self, Error> {
        let missing = || Error::new(code::RESOURCE_NOT_FOUND, "The specified log group does not exist.");
        Ok(view.get::<Self>(name)?.ok_or_else(missing)?.value)
    }

    pub(crate) fn with_uid(view: &View<'_>, uid: &str) -> Result<Option<Self>, StoreError> {
        Ok(view.find::<Self>(UID_INDEX, uid, None).next().transpose()?.map(|group| group.value))
    }

    /// Creates a group that does not exist.
    pub(crate) fn create(tx: &mut Transaction<'_>, name: &str, is_protected: bool) -> Result<(), Error> {
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/#".contains(&byte);
        if !(1..=512).contains(&name.len()) || !name.bytes().all(is_valid) || name.starts_with("aws/") {
            return Err(Error::invalid(
                "A logGroupName has 1 to 512 letters, digits and characters of ._-/#, and does not begin with aws/.",
            ));
        }
        let uid = tx.random_string(UID_ALPHABET, UID_LENGTH);
        let created_at_ms = tx.now().0;
        Ok(tx.put(&Self { name: name.to_owned(), uid, created_at_ms, retention_days: 0, is_protected })?)
    }

    /// Returns the ID of a stream or filter of the group. The empty name yields the prefix of all.
    pub(crate) fn child_id(&self, name: &str) -> String {
        format!("{}/{name}", self.uid)
    }

    /// Returns the timestamp before which events have expired.
    pub(crate) fn expires_before_ms(&self, now_ms: u64) -> u64 {
        match self.retention_days {
            0 => 0,
            days => now_ms.saturating_sub(u64::from(days) * DAY_MS),
        }
    }

    pub(crate) fn all_records(&self) -> Selection<'_> {
        Selection { partition: &self.uid, time_ms: 0..=u64::MAX, keys: &[] }
    }
}

pub(crate) fn expires_before_ms(view: &View<'_>, uid: &str) -> Result<u64, StoreError> {
    Ok(Group::with_uid(view, uid)?.map_or(u64::MAX, |group| group.expires_before_ms(view.now().0)))
}

pub(crate) fn describe_partition(view: &View<'_>, uid: &str) -> Result<String, StoreError> {
    let group = Group::with_uid(view, uid)?;
    Ok(group.map_or_else(|| "a deleted log group".to_owned(), |group| format!("log group {}", group.name)))
}

fn update(tx: &mut Transaction<'_>, name: &str, change: impl FnOnce(&mut Group)) -> Result<Empty, Error> {
    let mut group = Group::find(tx, name)?;
    change(&mut group);
    tx.put(&group)?;
    Ok(Empty {})
}

impl Mutation for op::CreateLogGroup {
    const FIELDS: &'static [&'static str] = &["logGroupName", "tags", "deletionProtectionEnabled"];

    fn access(view: &View<'_>, input: &CreateLogGroupRequest) -> Result<Vec<Access>, Error> {
        let tags = tags::from_map(input.tags.as_ref());
        let access = on_group(view, &input.log_group_name)?.request_tags(&tags);
        let to_tag = (!tags.is_empty()).then(|| access.clone().action("logs:TagResource"));
        Ok([access.resource_policy(policy::combined(view)?)].into_iter().chain(to_tag).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &CreateLogGroupRequest) -> Result<Empty, Error> {
        let name = &input.log_group_name;
        if tx.get::<Group>(name)?.is_some() {
            return Err(Error::new(code::RESOURCE_ALREADY_EXISTS, "The specified log group already exists"));
        }
        Group::create(tx, name, input.deletion_protection_enabled.unwrap_or_default())?;
        tags::add::<Group>(tx, name, tags::from_map(input.tags.as_ref()))?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteLogGroup {
    const FIELDS: &'static [&'static str] = &["logGroupName"];

    fn access(view: &View<'_>, input: &DeleteLogGroupRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &DeleteLogGroupRequest) -> Result<Empty, Error> {
        find_unprotected(tx, &input.log_group_name)?;
        tx.delete::<Group>(&input.log_group_name)?;
        Ok(Empty {})
    }
}

/// Returns a group unless its deletion protection is enabled.
pub(crate) fn find_unprotected(view: &View<'_>, name: &str) -> Result<Group, Error> {
    let group = Group::find(view, name)?;
    if group.is_protected {
        let message = "The log group has deletion protection. Disable it with PutLogGroupDeletionProtection.";
        return Err(Error::new(code::VALIDATION, message));
    }
    Ok(group)
}

impl Mutation for op::PutLogGroupDeletionProtection {
    const FIELDS: &'static [&'static str] = &["logGroupIdentifier", "deletionProtectionEnabled"];

    fn access(view: &View<'_>, input: &PutLogGroupDeletionProtectionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, identified(view, &input.log_group_identifier)?)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutLogGroupDeletionProtectionRequest,
    ) -> Result<Empty, Error> {
        let name = identified(tx, &input.log_group_identifier)?;
        update(tx, name, |group| group.is_protected = input.deletion_protection_enabled)
    }
}

impl Mutation for op::PutRetentionPolicy {
    const FIELDS: &'static [&'static str] = &["logGroupName", "retentionInDays"];

    fn access(view: &View<'_>, input: &PutRetentionPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &PutRetentionPolicyRequest) -> Result<Empty, Error> {
        let days = u32::try_from(input.retention_in_days).ok().filter(|days| RETENTIONS_DAYS.contains(days));
        let days = days
            .ok_or_else(|| Error::invalid(format!("retentionInDays must be one of {RETENTIONS_DAYS:?}.")))?;
        update(tx, &input.log_group_name, |group| group.retention_days = days)
    }
}

impl Mutation for op::DeleteRetentionPolicy {
    const FIELDS: &'static [&'static str] = &["logGroupName"];

    fn access(view: &View<'_>, input: &DeleteRetentionPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteRetentionPolicyRequest,
    ) -> Result<Empty, Error> {
        update(tx, &input.log_group_name, |group| group.retention_days = 0)
    }
}

impl Action<op::DescribeLogGroups> for Api {
    const FIELDS: &'static [&'static str] = &[
        "logGroupNamePrefix",
        "logGroupNamePattern",
        "logGroupIdentifiers",
        "logGroupClass",
        "limit",
        "nextToken",
    ];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, _: &DescribeLogGroupsRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, "")?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &DescribeLogGroupsRequest,
    ) -> Result<DescribeLogGroupsResponse, Error> {
        let master = &context.master;
        let (groups, next_token) = read(master, Consistency::Linearizable, |view| list(view, input)).await?;
        let mut described = Vec::new();
        for (group, description) in groups {
            let blocks = LOGS.list(master, Consistency::Stale, &group.all_records()).await?;
            described.push(LogGroup {
                stored_bytes: long(blocks.iter().map(Block::stored_bytes).sum()),
                ..description
            });
        }
        Ok(DescribeLogGroupsResponse { log_groups: Some(described), next_token })
    }
}

type Listed = (Vec<(Group, LogGroup)>, Option<String>);

fn list(view: &View<'_>, input: &DescribeLogGroupsRequest) -> Result<Listed, Error> {
    let prefix = input.log_group_name_prefix.as_deref();
    let pattern = input.log_group_name_pattern.as_deref();
    if prefix.is_some() && pattern.is_some() {
        return Err(Error::invalid("logGroupNamePrefix and logGroupNamePattern are mutually exclusive."));
    }
    let names = input.log_group_identifiers.iter().flatten().map(|identifier| identified(view, identifier));
    let names = names.collect::<Result<Vec<_>, _>>()?;
    let page = Page::new("groups", input.next_token.as_deref(), input.limit.unwrap_or(50))?;
    page.collect(view.list::<Group>(prefix.unwrap_or_default(), page.after()), |group| {
        let is_selected = group.name.contains(pattern.unwrap_or_default())
            && (names.is_empty() || names.contains(&group.name.as_str()))
            && has_class(view, group, input.log_group_class)?;
        Ok(is_selected.then(|| (group.value.clone(), describe(view, group))))
    })
}

fn has_class(view: &View<'_>, group: &Group, wanted: Option<LogGroupClass>) -> Result<bool, Error> {
    let Some(wanted) = wanted else { return Ok(true) };
    Ok(RECORDED.value(view, &group.name, "logGroupClass")?.as_str().unwrap_or("STANDARD") == wanted.as_str())
}

impl Query for op::ListLogGroups {
    const FIELDS: &'static [&'static str] = &["limit", "logGroupClass", "logGroupNamePattern", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        // Each alternative of the pattern is a substring, or a prefix if it starts with `^`.
        let pattern = input.log_group_name_pattern.as_deref().unwrap_or_default();
        let matches = |name: &str| {
            pattern.split('|').any(|part| {
                part.strip_prefix('^').map_or_else(|| name.contains(part), |prefix| name.starts_with(prefix))
            })
        };

        let page = Page::new("group summaries", input.next_token.as_deref(), input.limit.unwrap_or(50))?;
        let (groups, next_token) = page.collect(view.list::<Group>("", page.after()), |group| {
            let is_selected = matches(&group.name) && has_class(view, group, input.log_group_class)?;
            Ok(is_selected.then(|| LogGroupSummary {
                log_group_arn: Some(arn(view, &group.name)),
                log_group_class: Some(LogGroupClass::Standard),
                log_group_name: Some(group.name.clone()),
            }))
        })?;
        Ok(Self::Output { log_groups: Some(groups), next_token })
    }
}

fn describe(view: &View<'_>, group: &Group) -> LogGroup {
    LogGroup {
        arn: Some(format!("{}:*", arn(view, &group.name))),
        creation_time: long(group.created_at_ms),
        deletion_protection_enabled: Some(group.is_protected),
        log_group_arn: Some(arn(view, &group.name)),
        log_group_class: Some(LogGroupClass::Standard),
        log_group_name: Some(group.name.clone()),
        metric_filter_count: view.list::<MetricFilter>(&group.child_id(""), None).count().try_into().ok(),
        retention_in_days: group.retention_days.try_into().ok().filter(|days| *days > 0),
        ..LogGroup::default()
    }
}
