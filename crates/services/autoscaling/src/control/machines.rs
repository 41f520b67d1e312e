//! Orders the launch and termination of machines from the driver, and records the outcomes.

use barque_aws_protocol::shape::Blob;
use barque_compute::{Instance, Phase, size_of, user_data};
use barque_context::Consistency;
use barque_controller::{Credentials, FleetOrder, Launch};
use barque_scaling::group::BATCH_MAX;
use barque_service_kit::code::{UNSUPPORTED, from_operation};
use barque_service_kit::{Code, Error, Transaction, View, read, transact};
use barque_state::Command;
use barque_state::command::DeregisterInstance;

use super::{Groups, Snapshot};
use crate::shapes::ScalingActivityStatusCode as Status;
use crate::stored::{self, Group};
use crate::{activity, group, lifecycle};

/// Maximum length of a driver's error in an activity.
const MESSAGE_CHARS_MAX: usize = 500;

/// Returns whether an instance waits for the driver.
pub(super) fn has_work(snapshot: &Snapshot) -> bool {
    snapshot.instances.iter().any(|each| matches!(each.phase(), Phase::Pending | Phase::TerminatingProceed))
}

fn in_phase(snapshot: &Snapshot, phase: Phase) -> Vec<String> {
    let matching = snapshot.instances.iter().filter(|instance| instance.phase() == phase);
    matching.take(BATCH_MAX).map(|instance| instance.id.clone()).collect()
}

/// Removes secrets from a driver's error, which API callers read in activities. A webhook's URL may contain a token,
/// and a driver may echo the credentials of its order.
fn redact(mut text: String, order: &FleetOrder) -> String {
    for credentials in order.launching.iter().flatten().filter_map(|launch| launch.credentials.as_ref()) {
        text = text.replace(&credentials.secret_access_key, "***").replace(&credentials.session_token, "***");
    }
    Vec::from_iter(text.split_whitespace().map(|word| if word.contains("://") { "(URL)" } else { word }))
        .join(" ")
}

impl Groups {
    /// Sends one order for terminations and one for launches, so that a failure of one does not block the other.
    pub(super) async fn order_machines(&self, snapshot: &Snapshot) -> Result<(), Error> {
        let order = FleetOrder {
            group: snapshot.group.name.clone(),
            cluster: snapshot
                .provider
                .as_ref()
                .map_or_else(|| "default".to_owned(), |each| each.cluster.to_string()),
            size: snapshot.group.desired,
            leaving: Vec::new(),
            machine: None,
            launching: Some(Vec::new()),
        };
        let leaving = FleetOrder { leaving: in_phase(snapshot, Phase::TerminatingProceed), ..order.clone() };
        let terminated = self.terminate(leaving).await;
        self.accept_registered(snapshot).await?;
        self.launch(order, &in_phase(snapshot, Phase::Pending)).await.and(terminated)
    }

    /// Accepts the launches whose agent has registered although their order failed. Otherwise one launch that keeps
    /// failing would make the running machines of its batch time out.
    async fn accept_registered(&self, snapshot: &Snapshot) -> Result<(), Error> {
        let registered = snapshot
            .pairs()
            .filter(|(each, container)| each.phase() == Phase::Pending && container.is_some());
        let ids = Vec::from_iter(registered.take(BATCH_MAX).map(|(instance, _)| instance.id.clone()));
        if ids.is_empty() {
            return Ok(());
        }
        self.record(&ids, Phase::Pending, |tx, group, instance| lifecycle::accept(tx, group, instance, ""))
            .await
    }

    async fn terminate(&self, order: FleetOrder) -> Result<(), Error> {
        if order.leaving.is_empty() {
            return Ok(());
        }
        let ids = &order.leaving;
        let phase = Phase::TerminatingProceed;
        if let Err(error) = self.send(&order).await {
            return self.fail(ids, (phase, Status::InProgress), error).await;
        }
        // An agent may have registered until its machine stopped, so the container instances are found by name.
        let deregistrations: Vec<DeregisterInstance> = self.master.replica().with_state(|state| {
            let leaving =
                state.instances().filter(|each| each.group() == order.group && ids.contains(&each.name));
            leaving
                .map(|each| DeregisterInstance {
                    cluster: each.cluster.clone(),
                    instance: each.id,
                    force: true,
                })
                .collect()
        });
        for command in deregistrations {
            self.propose(Command::DeregisterInstance(command)).await?;
        }
        self.record(ids, phase, |tx, group, instance| lifecycle::remove(tx, group, &instance)).await
    }

    async fn launch(&self, order: FleetOrder, ids: &[String]) -> Result<(), Error> {
        let mut launches = Vec::new();
        let mut outcome = Ok(());
        for id in ids {
            match read(&self.master, Consistency::Stale, |view| self.describe(view, id)).await {
                Ok(launch) => launches.extend(launch),
                Err(error) => {
                    outcome =
                        self.fail(std::slice::from_ref(id), (Phase::Pending, Status::Failed), error).await
                }
            }
        }
        if launches.is_empty() {
            return outcome;
        }
        let ids = Vec::from_iter(launches.iter().map(|launch| launch.name.clone()));
        if let Err(error) = self.send(&FleetOrder { launching: Some(launches.clone()), ..order }).await {
            return self.fail(&ids, (Phase::Pending, Status::Failed), error).await;
        }
        let accepted = self.record(&ids, Phase::Pending, |tx, group, instance| {
            let launch = launches.iter().find(|launch| launch.name == instance.id);
            let notice =
                self.driver.as_ref().zip(launch).and_then(|(driver, launch)| driver.user_data_notice(launch));
            lifecycle::accept(tx, group, instance, notice.unwrap_or_default())
        });
        accepted.await.and(outcome)
    }

    /// Returns the launch of an instance that is still pending.
    fn describe(&self, view: &View<'_>, id: &str) -> Result<Option<Launch>, Error> {
        let Some(stored) = view.get::<Instance>(id)?.filter(|each| each.phase() == Phase::Pending) else {
            return Ok(None);
        };
        let user_data = user_data(view, stored.secret.as_ref())?.and_then(|text| Blob::from_base64(&text));
        let Instance { zone, subnet, source, spec, .. } = stored.value;
        let source = source.unwrap_or_default();
        let spec = spec.unwrap_or_default();
        let issue = || self.master.instance_credentials(&spec.instance_profile, id).map_err(from_operation);
        let issued = (!spec.instance_profile.is_empty()).then(issue).transpose()?;
        Ok(Some(Launch {
            name: id.to_owned(),
            zone,
            subnet,
            mixed_instances: crate::source::mixed_instances(Some(&source)).map(|policy| policy.to_string()),
            template: source.name,
            template_version: source.version.parse().unwrap_or_default(),
            size: size_of(&spec.instance_type),
            image_id: spec.image_id,
            instance_type: spec.instance_type,
            settings: spec.settings,
            user_data: user_data.unwrap_or_default().0,
            is_user_data_trusted: spec.is_user_data_trusted,
            instance_profile: spec.instance_profile,
            credentials: issued.map(|issued| Credentials {
                access_key_id: issued.access_key_id,
                secret_access_key: issued.secret_access_key,
                session_token: issued.session_token,
                expires_at: issued.expires_at,
            }),
            tags: stored.tags,
        }))
    }

    async fn send(&self, order: &FleetOrder) -> Result<(), Error> {
        let Some(driver) = &self.driver else {
            // Without a driver, no machine was launched that would have to be terminated.
            let message =
                "No machine driver is configured. Add [machines] to the configuration of every master.";
            return if order.leaving.is_empty() { Err(Error::new(UNSUPPORTED, message)) } else { Ok(()) };
        };
        let outcome = driver.reconcile(order).await;
        outcome.map_err(|error| {
            let cause = redact(error.to_string(), order);
            Error::new(Code::Internal, format!("The machine driver failed: {cause}"))
        })
    }

    /// Shows `error` in the activities of the instances, and returns it.
    async fn fail(
        &self,
        ids: &[String],
        (phase, status): (Phase, Status),
        error: Error,
    ) -> Result<(), Error> {
        let printable = error.message.chars().map(|letter| if letter.is_control() { ' ' } else { letter });
        let message: String = printable.take(MESSAGE_CHARS_MAX).collect();
        let show = |tx: &mut Transaction<'_>, _: &Group, instance: Instance| {
            activity::update(tx, &instance.activity, status, Some(&message)).map(drop)
        };
        self.record(ids, phase, show).await.and(Err(error))
    }

    /// Changes the instances that are still in `phase`.
    async fn record(
        &self,
        ids: &[String],
        phase: Phase,
        change: impl Fn(&mut Transaction<'_>, &Group, Instance) -> Result<(), Error>,
    ) -> Result<(), Error> {
        transact(&self.master, &self.caller, |tx| {
            for id in ids {
                if let Some(instance) = stored::get::<Instance>(tx, id)?.filter(|each| each.phase() == phase)
                {
                    let group = group::find(tx, &instance.group)?;
                    change(tx, &group, instance)?;
                }
            }
            Ok(())
        })
        .await
    }
}
