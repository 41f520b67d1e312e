//! Scaling activities. Every change of a desired count goes through [`ScalableTarget::resize`], which records one.

use barque_aws_protocol::shape::Timestamp;
use barque_model::{DeploymentId, Service};
use barque_scaling::Arithmetic;
use barque_service_kit::{Access, Error, Query, Reference, Resource, Transaction, View};
use barque_state::Command;
use barque_state::command::{ServiceChanges, UpdateService};
use serde_json::json;

use crate::selection::{self, DIMENSION, NAMESPACE};
use crate::shapes::{self, ScalingActivityStatusCode as Status, op};
use crate::stored::{ScalableTarget, ScalingActivity};

/// Number of activities that are kept per target.
const ACTIVITIES_MAX: u32 = 50;
/// The time after which an activity whose tasks have not started is `Unfulfilled`.
const FULFILLMENT_TIMEOUT_MS: u64 = 15 * 60_000;

/// The end of an activity.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Outcome {
    Successful,
    /// The desired count was changed again, to this value.
    Overridden(u32),
    /// Only this many tasks run after the timeout.
    Unfulfilled(u32),
}

impl Resource for ScalingActivity {
    const KIND: &'static str = "application-autoscaling:scaling-activity";
    const QUOTA: u32 = ScalableTarget::QUOTA * ACTIVITIES_MAX;

    fn id(&self) -> String {
        id(&self.resource_id, self.sequence)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(ScalableTarget::key(&self.resource_id))]
    }
}

fn id(resource_id: &str, sequence: u64) -> String {
    format!("{}{sequence:020}", selection::prefix(Some(resource_id)))
}

impl ScalingActivity {
    /// Returns how the activity has ended, given the service's counts, or `None` while it is in progress.
    pub(crate) fn outcome(&self, desired: u32, running: u32, now_ms: u64) -> Option<Outcome> {
        let is_reached = if desired > self.previous_count { running >= desired } else { running <= desired };
        if self.desired_count != Some(desired) {
            Some(Outcome::Overridden(desired))
        } else if is_reached {
            Some(Outcome::Successful)
        } else {
            (now_ms >= self.started_at_ms + FULFILLMENT_TIMEOUT_MS).then_some(Outcome::Unfulfilled(running))
        }
    }

    fn to_shape(&self) -> shapes::ScalingActivity {
        let details = self.desired_count.map(|desired| {
            json!({
                "previousCount": self.previous_count,
                "desiredCount": desired,
                "metricValue": self.metric_value,
                "calculation": self.calculation,
            })
        });
        shapes::ScalingActivity {
            activity_id: self.activity_id.clone(),
            service_namespace: NAMESPACE,
            scalable_dimension: DIMENSION,
            resource_id: self.resource_id.clone(),
            description: self.description.clone(),
            cause: self.cause.clone(),
            start_time: Timestamp::from_ms(self.started_at_ms),
            end_time: self.ended_at_ms.map(Timestamp::from_ms),
            status_code: Status::parse(&self.status).unwrap_or(Status::Failed),
            status_message: Some(self.status_message.clone()),
            details: details.map(|details| details.to_string()),
            not_scaled_reasons: None,
        }
    }
}

/// The caller puts the target after any of these changes.
impl ScalableTarget {
    /// Moves the desired count into the bounds.
    pub(crate) fn clamp(&mut self, tx: &mut Transaction<'_>, service: &Service) -> Result<(), Error> {
        let capacity = service.desired_count;
        let bounds = self.bounds();
        let desired = bounds.clamp(capacity);
        if desired == capacity {
            return Ok(());
        }
        let bound = if desired > capacity { "minimum" } else { "maximum" };
        let cause = format!("{bound} capacity was set to {desired}");
        self.last_change = None;
        self.resize(tx, service, desired, cause, Arithmetic::Clamp { capacity, bounds })
    }

    /// Sets the desired count, atomically with the activity that explains it.
    pub(crate) fn resize(
        &mut self,
        tx: &mut Transaction<'_>,
        service: &Service,
        desired: u32,
        cause: String,
        arithmetic: Arithmetic,
    ) -> Result<(), Error> {
        let changes = ServiceChanges { desired_count: Some(desired), ..ServiceChanges::default() };
        // A new desired count starts no deployment, so the ID is not used.
        let update = UpdateService { key: service.key.clone(), changes, deployment: DeploymentId(0) };
        tx.apply(Command::UpdateService(update))?;
        self.end_activity(tx, Outcome::Overridden(desired))?;
        let calculation = match arithmetic.result() {
            result if result > desired => format!("{arithmetic}, limited to the maximum of {desired}"),
            result if result < desired => format!("{arithmetic}, raised to the minimum of {desired}"),
            _ => arithmetic.to_string(),
        };
        let activity = ScalingActivity {
            description: format!("Setting desired count to {desired}."),
            cause,
            status: Status::InProgress.as_str().to_owned(),
            status_message: format!(
                "Successfully set desired count to {desired}. Waiting for change to be fulfilled by ecs."
            ),
            desired_count: Some(desired),
            previous_count: service.desired_count,
            metric_value: arithmetic.value(),
            calculation,
            ..ScalingActivity::default()
        };
        self.record(tx, activity)?;
        self.open_activity = self.last_activity;
        Ok(())
    }

    /// Records that a scheduled action has set the current bounds.
    pub(crate) fn record_bounds(&mut self, tx: &mut Transaction<'_>, action: &str) -> Result<(), Error> {
        let bounds =
            format!("min capacity to {} and max capacity to {}", self.min_capacity, self.max_capacity);
        let activity = ScalingActivity {
            description: format!("Setting {bounds}"),
            cause: format!("scheduled action name {action} was triggered"),
            status: Status::Successful.as_str().to_owned(),
            status_message: format!("Successfully set {bounds}"),
            ended_at_ms: Some(tx.now().0),
            ..ScalingActivity::default()
        };
        self.record(tx, activity)
    }

    pub(crate) fn activity_in_progress(&self, view: &View<'_>) -> Result<Option<ScalingActivity>, Error> {
        if self.open_activity == 0 {
            return Ok(None);
        }
        Ok(view.get::<ScalingActivity>(&id(&self.resource_id, self.open_activity))?.map(|row| row.value))
    }

    /// Ends the activity in progress, if there is one.
    pub(crate) fn end_activity(&mut self, tx: &mut Transaction<'_>, outcome: Outcome) -> Result<(), Error> {
        let Some(mut activity) = self.activity_in_progress(tx)? else { return Ok(()) };
        let (status, detail) = match outcome {
            Outcome::Successful => (Status::Successful, "Change successfully fulfilled by ecs.".to_owned()),
            Outcome::Overridden(count) => {
                (Status::Overridden, format!("Found it was later changed to {count}."))
            }
            Outcome::Unfulfilled(count) => (
                Status::Unfulfilled,
                format!("The running count is still {count}; see the service's events."),
            ),
        };
        let desired = activity.desired_count.unwrap_or_default();
        activity.status_message = format!("Successfully set desired count to {desired}. {detail}");
        (activity.status, activity.ended_at_ms) = (status.as_str().to_owned(), Some(tx.now().0));
        self.open_activity = 0;
        Ok(tx.put(&activity)?)
    }

    fn record(&mut self, tx: &mut Transaction<'_>, activity: ScalingActivity) -> Result<(), Error> {
        self.last_activity += 1;
        if let Some(expired) = self.last_activity.checked_sub(ACTIVITIES_MAX.into()) {
            tx.delete::<ScalingActivity>(&id(&self.resource_id, expired))?;
        }
        let resource_id = self.resource_id.clone();
        let activity_id = tx.uuid();
        let started_at_ms = tx.now().0;
        Ok(tx.put(&ScalingActivity {
            resource_id,
            sequence: self.last_activity,
            activity_id,
            started_at_ms,
            ..activity
        })?)
    }
}

impl Query for op::DescribeScalingActivities {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "MaxResults",
        "NextToken",
    ];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = selection::page("scaling-activities", input.next_token.as_deref(), input.max_results)?;
        let mut newest_first = std::collections::BTreeMap::new();
        for activity in view.list::<ScalingActivity>(&selection::prefix(input.resource_id.as_deref()), None) {
            let activity = activity?.value;
            let order =
                format!("{:020}{:020}{}", !activity.started_at_ms, !activity.sequence, activity.resource_id);
            newest_first.insert(order, activity);
        }
        let (activities, next_token) = page.fill(newest_first.into_iter().map(Ok))?;
        Ok(Self::Output {
            scaling_activities: Some(activities.iter().map(ScalingActivity::to_shape).collect()),
            next_token,
        })
    }
}
