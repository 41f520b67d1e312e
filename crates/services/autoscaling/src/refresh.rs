//! Instance refreshes.

use barque_scaling::group as decision;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use serde_json::{Value, json};

use crate::control::Snapshot;
use crate::group;
use crate::request::{non_empty, page, selects, signed, time};
use crate::shapes::{self, InstanceRefreshStatus as Status, code, op};
use crate::source::{self, Requested};
use crate::stored::{self, Group, Refresh, history_id};

/// The number of refreshes that a group keeps.
const KEPT: u64 = 50;

/// Returns the refresh in progress.
pub(crate) fn active(view: &View<'_>, group: &Group) -> Result<Option<Refresh>, Error> {
    let latest = stored::get::<Refresh>(view, &history_id(&group.name, group.refresh_count))?;
    Ok(latest.filter(|refresh| refresh.ended_at_ms == 0))
}

impl Refresh {
    fn preferences(&self) -> Value {
        serde_json::from_str(&self.preferences).unwrap_or_default()
    }

    pub(crate) fn settings(&self) -> decision::Refresh {
        let preferences = self.preferences();
        let number = |member: &str| preferences[member].as_u64().and_then(|value| u32::try_from(value).ok());
        decision::Refresh {
            started_at_ms: self.started_at_ms,
            progress_at_ms: self.progress_at_ms,
            min_healthy_percent: number("MinHealthyPercentage").unwrap_or(90),
            max_healthy_percent: number("MaxHealthyPercentage").unwrap_or(100),
            warmup_ms: u64::from(number("InstanceWarmup").unwrap_or_default()) * 1000,
            skips_matching: preferences["SkipMatching"] == true,
            replaces_protected: match preferences["ScaleInProtectedInstances"].as_str() {
                Some("Refresh") => Some(true),
                Some("Ignore") => Some(false),
                _ => None,
            },
        }
    }

    pub(crate) fn end(&mut self, status: Status, reason: &str, now_ms: u64) {
        (self.status, self.status_reason, self.ended_at_ms) =
            (status.as_str().to_owned(), reason.to_owned(), now_ms);
    }
}

fn requested(input: &shapes::StartInstanceRefreshType) -> Requested<'_> {
    let desired = input.desired_configuration.as_ref();
    Requested {
        template: desired.and_then(|desired| desired.launch_template.as_ref()),
        configuration: None,
        mixed_instances: desired.and_then(|desired| desired.mixed_instances_policy.as_ref()),
    }
}

impl Mutation for op::StartInstanceRefresh {
    const FIELDS: &'static [&'static str] = &[
        "AutoScalingGroupName",
        "DesiredConfiguration.LaunchTemplate",
        "DesiredConfiguration.MixedInstancesPolicy.InstancesDistribution",
        "DesiredConfiguration.MixedInstancesPolicy.LaunchTemplate.LaunchTemplateSpecification",
        "DesiredConfiguration.MixedInstancesPolicy.LaunchTemplate.Overrides.ImageId",
        "DesiredConfiguration.MixedInstancesPolicy.LaunchTemplate.Overrides.InstanceRequirements",
        "DesiredConfiguration.MixedInstancesPolicy.LaunchTemplate.Overrides.InstanceType",
        "DesiredConfiguration.MixedInstancesPolicy.LaunchTemplate.Overrides.WeightedCapacity",
        // The delay applies only to checkpoints, which are refused. Terraform always sends it.
        "Preferences.CheckpointDelay",
        "Preferences.InstanceWarmup",
        "Preferences.MaxHealthyPercentage",
        "Preferences.MinHealthyPercentage",
        "Preferences.ScaleInProtectedInstances",
        "Preferences.SkipMatching",
        // No instance is ever on standby.
        "Preferences.StandbyInstances",
        "Strategy=Rolling",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok([group::access(view, &input.auto_scaling_group_name)?, requested(input).access(view)?].concat())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut group = group::find_active(tx, &input.auto_scaling_group_name)?;
        if active(tx, &group)?.is_some() {
            let message = "An Instance Refresh is already in progress and blocks the execution of this Instance Refresh.";
            return Err(Error::new(code::INSTANCE_REFRESH_IN_PROGRESS_FAULT, message));
        }
        let mut preferences = json!({
            "InstanceWarmup": group.warmup_s.unwrap_or(group.grace_period_s),
            "MinHealthyPercentage": 90,
            "SkipMatching": false,
        });
        for (member, value) in input.preferences.iter().filter_map(Value::as_object).flatten() {
            preferences[member] = if value.is_null() { preferences[member].take() } else { value.clone() };
        }
        group.refresh_count += 1;
        let mut refresh = Refresh {
            group: group.name.clone(),
            number: group.refresh_count,
            uuid: tx.uuid(),
            status: Status::InProgress.as_str().to_owned(),
            started_at_ms: tx.now().0,
            progress_at_ms: tx.now().0,
            preferences: preferences.to_string(),
            source: requested(input).find(tx)?,
            ..Refresh::default()
        };
        let settings = refresh.settings();
        if settings.max_healthy_percent.saturating_sub(settings.min_healthy_percent) > 100 {
            return Err(Error::invalid(
                "MaxHealthyPercentage cannot exceed MinHealthyPercentage by more than 100.",
            ));
        }
        tx.delete::<Refresh>(&history_id(&group.name, refresh.number.saturating_sub(KEPT)))?;
        tx.put(&group)?;
        tx.put(&refresh)?;
        let members = Snapshot::read(tx, group)?.members(0);
        refresh.total = members.iter().map(|member| u32::from(settings.replaces(member))).sum();
        tx.put(&refresh)?;
        Ok(Self::Output { instance_refresh_id: Some(refresh.uuid) })
    }
}

impl Mutation for op::CancelInstanceRefresh {
    // Launches and terminations in progress always continue.
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "WaitForTransitioningInstances"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = group::find(tx, &input.auto_scaling_group_name)?;
        let mut refresh = active(tx, &group)?.ok_or_else(|| {
            let message = format!(
                "No in progress or pending Instance Refresh found for Auto Scaling group {}",
                group.name
            );
            Error::new(code::ACTIVE_INSTANCE_REFRESH_NOT_FOUND_FAULT, message)
        })?;
        refresh.end(Status::Cancelled, "Cancelled by a user request.", tx.now().0);
        tx.put(&refresh)?;
        Ok(Self::Output { instance_refresh_id: Some(refresh.uuid) })
    }
}

fn describe(refresh: &Refresh) -> shapes::InstanceRefresh {
    let status = Status::parse(&refresh.status);
    let is_successful = status == Some(Status::Successful);
    let percent = (refresh.replaced * 100 / refresh.total.max(1)).min(99);
    let launch_template = source::describe(refresh.source.as_ref()).0;
    let mixed_instances_policy = source::mixed_instances(refresh.source.as_ref());
    shapes::InstanceRefresh {
        auto_scaling_group_name: Some(refresh.group.clone()),
        desired_configuration: launch_template.map(|template| shapes::DesiredConfiguration {
            launch_template: mixed_instances_policy.is_none().then_some(template),
            mixed_instances_policy,
        }),
        end_time: time(refresh.ended_at_ms),
        instance_refresh_id: Some(refresh.uuid.clone()),
        instances_to_update: Some(if is_successful {
            0
        } else {
            signed(refresh.total.saturating_sub(refresh.replaced))
        }),
        percentage_complete: Some(if is_successful { 100 } else { signed(percent) }),
        preferences: Some(refresh.preferences()),
        start_time: time(refresh.started_at_ms),
        status,
        status_reason: non_empty(&refresh.status_reason),
        strategy: Some(shapes::RefreshStrategy::Rolling),
        ..Default::default()
    }
}

impl Query for op::DescribeInstanceRefreshes {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupName", "InstanceRefreshIds", "MaxRecords", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = group::find(view, &input.auto_scaling_group_name)?;
        let page = page("instance refreshes", input.next_token.as_ref(), input.max_records)?;
        let all = view.list::<Refresh>(&stored::prefix(Some(&group.name)), page.after());
        let (refreshes, next_token) = page.collect(all, |refresh| {
            Ok(selects(input.instance_refresh_ids.as_ref(), &refresh.uuid).then(|| describe(refresh)))
        })?;
        Ok(Self::Output { instance_refreshes: Some(refreshes), next_token })
    }
}
