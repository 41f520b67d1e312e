//! Starts, stops and describes experiments. The mutations only store the request, on which the worker acts.

use crate::definition::Definition;
use crate::shapes::{ActionsMode, code, op};
use crate::stored::{ActionRun, Experiment, Status, Template};
use crate::tags::Named;
use crate::template::{ID_ALPHABET, merge, token_conflict, token_of};
use crate::{PAGE_SIZE, TOKEN_INDEX};
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Mutation, Page, Query, Resource, Stored, Transaction, View, tags,
};
use serde_json::{Value, json};

/// The index and the value under which experiments are found until they have ended.
pub(crate) const ACTIVE: (&str, &str) = ("phase", "active");
/// AWS's quota of experiments that run at once.
const ACTIVE_MAX: usize = 5;
/// Maximum length of a reason in the API.
pub(crate) const REASON_CHARS_MAX: usize = 512;

impl Resource for Experiment {
    const KIND: &'static str = "fis:experiment";
    /// At this number, each new experiment replaces the oldest one that has ended.
    const QUOTA: u32 = 500;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let active = (!self.status().is_final()).then(|| IndexEntry::new(ACTIVE.0, ACTIVE.1));
        active.into_iter().chain([IndexEntry::unique(TOKEN_INDEX, &self.client_token)]).collect()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![Self::access(view, &self.id)?.action("fis:GetExperiment")])
    }
}

impl Experiment {
    /// Begins to end the experiment's faults. Only the first reason counts.
    pub(crate) fn stop(&mut self, reason: &str) {
        if self.status() < Status::Stopping {
            self.set_status(Status::Stopping);
            self.reason = reason.chars().take(REASON_CHARS_MAX).collect();
        }
    }
}

impl Status {
    pub(crate) fn is_final(self) -> bool {
        self >= Self::Completed
    }

    fn to_shape(self, noun: &str, reason: &str) -> Value {
        let status = self.as_str_name().trim_start_matches("STATUS_").to_ascii_lowercase();
        let reason = match reason {
            "" if self.is_final() => format!("{noun} {status}."),
            "" => format!("{noun} is {status}."),
            _ => reason.to_owned(),
        };
        json!({"status": status, "reason": reason})
    }
}

fn times(started_at_ms: u64, ended_at_ms: u64) -> Value {
    let time = |at_ms: u64| (at_ms > 0).then(|| Timestamp::from_ms(at_ms));
    json!({"startTime": time(started_at_ms), "endTime": time(ended_at_ms)})
}

fn summarize(view: &View<'_>, experiment: &Stored<Experiment>) -> Result<Value, Error> {
    let mode = if experiment.skips_actions { ActionsMode::SkipAll } else { ActionsMode::RunAll };
    let options = Definition::members(&experiment.definition_json)?["experimentOptions"].take();

    let members = json!({
        "experimentTemplateId": experiment.template_id,
        "state": experiment.status().to_shape("Experiment", &experiment.reason),
        "experimentOptions": merge(options, &json!({"actionsMode": mode})),
    });
    Ok(merge(Experiment::identify(view, experiment, experiment.created_at_ms), &members))
}

fn describe(view: &View<'_>, id: &str) -> Result<Option<Value>, Error> {
    let experiment = Experiment::find(view, id)?;
    let mut described = Definition::members(&experiment.definition_json)?;
    described.as_object_mut().and_then(|members| members.remove("description"));

    for (name, run) in &experiment.actions {
        let action = &mut described["actions"][name];
        action["state"] = run.status().to_shape("Action", &run.failure);
        *action = merge(action.take(), &times(run.started_at_ms, run.ended_at_ms));
    }

    let described = merge(described, &times(experiment.started_at_ms, experiment.ended_at_ms));
    Ok(Some(merge(described, &summarize(view, &experiment)?)))
}

/// Checks the quota of active experiments, and deletes the oldest other one if the store has no room.
fn make_room(tx: &mut Transaction<'_>) -> Result<(), Error> {
    if tx.find::<Experiment>(ACTIVE.0, ACTIVE.1, None).count() >= ACTIVE_MAX {
        let message = format!("{ACTIVE_MAX} experiments are active. Stop one, or wait until it has ended.");
        return Err(Error::new(code::SERVICE_QUOTA_EXCEEDED, message));
    }

    if tx.total::<Experiment>() >= Experiment::QUOTA.into() {
        let oldest = tx.list::<Experiment>("", None).flatten().filter(|it| it.status().is_final()).last();
        oldest.map(|oldest| tx.delete::<Experiment>(&oldest.id)).transpose()?;
    }
    Ok(())
}

impl Mutation for op::StartExperiment {
    const FIELDS: &'static [&'static str] =
        &["clientToken", "experimentOptions", "experimentTemplateId", "tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = tags::from_map(input.tags.as_ref());
        let template = Template::access(view, &input.experiment_template_id)?.request_tags(&tags);
        Ok([template].into_iter().chain(Experiment::creation_access(view, &tags)).collect())
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mode = input.experiment_options.as_ref().and_then(|options| options.actions_mode);
        let skips_actions = mode == Some(ActionsMode::SkipAll);
        let client_token = token_of(caller, &input.client_token);

        if let Some(earlier) = tx.find::<Experiment>(TOKEN_INDEX, &client_token, None).next().transpose()? {
            if earlier.template_id != input.experiment_template_id || earlier.skips_actions != skips_actions {
                return Err(token_conflict());
            }
            return Ok(Self::Output { experiment: describe(tx, &earlier.id)? });
        }

        let template = Template::find(tx, &input.experiment_template_id)?.value;
        let names = Definition::from_json(&template.definition_json)?.actions.into_keys();
        make_room(tx)?;

        // The inverted time makes lists begin with the newest experiment.
        let now_ms = tx.now().0;
        let id = format!("EXP{:011x}{}", !now_ms & 0xfff_ffff_ffff, tx.random_string(ID_ALPHABET, 6));

        tx.put(&Experiment {
            id: id.clone(),
            template_id: template.id,
            definition_json: template.definition_json,
            client_token,
            skips_actions,
            status: Status::Initiating.into(),
            created_at_ms: now_ms,
            actions: names.map(|name| (name, ActionRun::default())).collect(),
            ..Experiment::default()
        })?;
        tags::add::<Experiment>(tx, &id, tags::from_map(input.tags.as_ref()))?;
        Ok(Self::Output { experiment: describe(tx, &id)? })
    }
}

impl Mutation for op::StopExperiment {
    const FIELDS: &'static [&'static str] = &["id"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Experiment::access(view, &input.id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut experiment = Experiment::find(tx, &input.id)?.value;
        experiment.stop("Experiment halted by user.");

        tx.put(&experiment)?;
        Ok(Self::Output { experiment: describe(tx, &input.id)? })
    }
}

impl Query for op::GetExperiment {
    const FIELDS: &'static [&'static str] = &["id"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Experiment::access(view, &input.id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { experiment: describe(view, &input.id)? })
    }
}

impl Query for op::ListExperiments {
    const FIELDS: &'static [&'static str] = &["experimentTemplateId", "maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page =
            Page::new("experiments", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;

        let (experiments, next_token) =
            page.collect(view.list::<Experiment>("", page.after()), |experiment| {
                let is_listed =
                    input.experiment_template_id.as_ref().is_none_or(|id| *id == experiment.template_id);
                is_listed.then(|| summarize(view, experiment)).transpose()
            })?;
        Ok(Self::Output { experiments: Some(experiments), next_token })
    }
}

impl Query for op::ListExperimentResolvedTargets {
    const FIELDS: &'static [&'static str] = &["experimentId", "maxResults", "nextToken", "targetName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Experiment::access(view, &input.experiment_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = Page::new("targets", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let experiment = Experiment::find(view, &input.experiment_id)?;
        let targets = Definition::from_json(&experiment.definition_json)?.targets;

        let resolved = experiment.resolved_targets.iter().enumerate();
        let listed =
            resolved.filter(|(_, it)| input.target_name.as_ref().is_none_or(|name| *name == it.name));
        let entries = listed.map(|(position, resolved)| {
            let kind = targets.get(&resolved.name).map(|target| &target.resource_type);
            let shape =
                json!({"resourceType": kind, "targetName": resolved.name, "targetInformation": {"arn": resolved.arn}});
            Ok((format!("{position:06}"), shape))
        });

        let (resolved_targets, next_token) = page.fill(entries)?;
        Ok(Self::Output { resolved_targets: Some(resolved_targets), next_token })
    }
}
