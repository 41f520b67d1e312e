//! Runs a drill: probe, fault, recovery, verification and cleanup.

use super::kind_name;
use super::probe::{Member, Probe, bounded, read_barrier};
use super::report::{Report, downtime};
use super::workload::Workload;
use crate::connection::Target;
use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{DrillPlan, GetStatusRequest, GetStatusResponse, RunDrillRequest};
use futures::future::join_all;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// Timeout for connecting to a master and identifying it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the probe runs before the fault and after the recovery.
const MARGIN: Duration = Duration::from_millis(500);
/// The fault is ended if no master serves reads for this long, because another failure has cost the quorum.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
/// Interval between checks for an outage or for recovery.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time for which probe data is protected from other drills, in addition to the fault and the recovery.
const VERIFICATION_ALLOWANCE: Duration = Duration::from_secs(300);

struct Scenario<'a> {
    members: &'a [Member],
    /// An unaffected master, which coordinates the drill.
    coordinator: &'a Channel,
    probe: &'a Probe,
    workload: Workload,
    plan: DrillPlan,
    recovery_timeout: Duration,
}

pub(super) async fn run(
    target: &Target,
    channel: Channel,
    plan: DrillPlan,
    recovery_timeout: Duration,
) -> Result<Report, Error> {
    let before = status(&channel, false).await?;
    read_barrier(&channel).await?;
    let members = connect_all(target, &before, &plan).await?;
    let coordinator = members.iter().find(|member| !member.is_affected).ok_or_else(|| {
        let message =
            "only masters that the drill affects are reachable from here; add another to --endpoint";
        Error::CheckFailed(message.into())
    })?;
    let coordinator = &coordinator.channel;
    let workload = Workload::capture(coordinator).await?;
    let duration = Duration::from_secs(plan.drill.as_ref().map_or(0, |drill| drill.duration_s).into());
    let probe = &Probe::new(members.len(), duration, duration + recovery_timeout + VERIFICATION_ALLOWANCE);
    let mut signals = Signals::listen()?;
    probe.prepare(coordinator).await?;
    let mut scenario = Scenario { members: &members, coordinator, probe, workload, plan, recovery_timeout };
    let result =
        scenario.run(Report { leader_before: before.leader, ..Report::default() }, &mut signals).await;
    let cleaned = clean_up(probe, &members).await;
    let mut report = result?;
    report.problems.extend(cleaned.err().map(|status| format!("probe alarms remain: {}", status.message())));
    Ok(report.evaluate())
}

impl Scenario<'_> {
    async fn run(&mut self, mut report: Report, signals: &mut Signals) -> Result<Report, Error> {
        let probe = self.probe;
        let members = self.members;
        let measured = async {
            sleep(MARGIN).await;
            self.fault(&mut report, signals).await?;
            let ended_at = Instant::now();
            eprintln!("The fault has ended; waiting for recovery.");
            let pending = self.wait_for_recovery(ended_at, signals).await;
            report.recovery_ms = pending.is_none().then(|| ended_at.elapsed().as_millis());
            sleep(MARGIN).await;
            Ok::<_, Error>(pending)
        };
        let pending = tokio::select! {
            measured = measured => measured?,
            () = probe.run(members) => return Err(Error::CheckFailed("the probe stopped".into())),
        };
        report.problems.extend(pending);
        Ok(self.complete(report).await)
    }

    /// Injects the fault and returns when it has ended. Dropping the stream ends it early.
    async fn fault(&mut self, report: &mut Report, signals: &mut Signals) -> Result<(), Error> {
        let mut client = DrillServiceClient::new(self.coordinator.clone());
        let starting = async {
            let request = RunDrillRequest { drill: self.plan.drill.clone() };
            let mut stream = client.run_drill(request).await?.into_inner();
            Ok::<_, Status>((stream.message().await?, stream))
        };
        let (first, mut stream) = tokio::select! {
            biased;
            () = signals.next() => return Err(Error::Input("the drill was cancelled".into())),
            started = starting => started?,
        };
        let started_at = Instant::now();
        self.plan = first.and_then(|first| first.plan).unwrap_or_default();
        eprintln!("The fault is in effect. Press Ctrl-C to end it early.");
        let outage = async {
            while self.probe.silence().unwrap_or_else(|| started_at.elapsed()) < OUTAGE_MAX {
                sleep(POLL_INTERVAL).await;
            }
        };
        report.aborted = tokio::select! {
            () = signals.next() => Some("interrupted".to_owned()),
            () = outage => Some(format!("no master responded for {} s", OUTAGE_MAX.as_secs())),
            last = stream.message() => match last {
                Ok(last) => last.map(|last| last.aborted),
                Err(status) => Some(format!("the coordinating master failed: {}", status.message())),
            },
        };
        report.fault_ms = started_at.elapsed().as_millis();
        Ok(())
    }

    /// Waits until everything has recovered. On a timeout or a signal, returns what has not.
    async fn wait_for_recovery(&self, since: Instant, signals: &mut Signals) -> Option<String> {
        let mut last = "recovery was not checked".to_owned();
        let polling = async {
            while let Some(pending) = self.pending().await {
                last = pending;
                if since.elapsed() > self.recovery_timeout {
                    return false;
                }
                sleep(POLL_INTERVAL).await;
            }
            true
        };
        let has_recovered = tokio::select! {
            () = signals.next() => false,
            has_recovered = polling => has_recovered,
        };
        (!has_recovered).then_some(last)
    }

    /// Returns a master, an agent or a service that has not recovered, if there is one.
    async fn pending(&self) -> Option<String> {
        let results = join_all(self.members.iter().map(|member| read_barrier(&member.channel))).await;
        if let Some((member, _)) = self.members.iter().zip(results).find(|(_, result)| result.is_err()) {
            return Some(format!("master {} does not serve reads", member.name));
        }
        let pending = self.workload.pending(self.coordinator, &self.plan.instances).await;
        pending.unwrap_or_else(|status| Some(status.message().to_owned()))
    }

    /// Verifies the writes and the tasks, and fills in the measurements.
    async fn complete(&self, mut report: Report) -> Report {
        let (lost_writes, verified_on) = self.probe.verify(self.members).await;
        if verified_on.len() < self.members.len() {
            report.problems.push("some masters did not respond to the verification".to_owned());
        }
        let changes = self.workload.changes(self.coordinator, self.probe.started_at_ms()).await;
        let (started_tasks, stopped_tasks) = changes.unwrap_or_else(|status| {
            report.problems.push(format!("failed to list the tasks: {}", status.message()));
            (Vec::new(), Vec::new())
        });
        let leader_after =
            status(self.coordinator, true).await.map(|status| status.leader).unwrap_or_default();
        let drill = self.plan.drill.clone().unwrap_or_default();
        let history = self.probe.history.borrow();
        let failed_reads = history.reads.iter().filter(|read| !read.is_ok).count();
        Report {
            drill: kind_name(drill.kind()),
            target: drill.target,
            masters: self.plan.masters.clone(),
            instances: self.plan.instances.iter().map(|instance| instance.name.clone()).collect(),
            leader_after,
            probe_interval_ms: self.probe.interval.as_millis(),
            write_downtime_ms: downtime(&history.writes).as_millis(),
            read_downtime_ms: downtime(&history.reads).as_millis(),
            acknowledged_writes: history.acknowledged.len(),
            failed_writes: history.writes.iter().filter(|write| !write.is_ok).count(),
            lost_writes,
            verified_on,
            reads: history.reads.len() - failed_reads,
            failed_reads,
            stale_reads: history.stale_reads,
            running_tasks_before: self.workload.task_count(),
            restarted_tasks: started_tasks.len(),
            started_tasks,
            stopped_tasks,
            ..report
        }
    }
}

/// Removes the probe data through the first master that can, trying unaffected masters first.
async fn clean_up(probe: &Probe, members: &[Member]) -> Result<(), Status> {
    let mut result = Ok(());
    for member in members {
        result = probe.clean_up(&member.channel).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Connects to each master that is reachable at a configured or an advertised address. Unaffected masters
/// come first.
async fn connect_all(
    target: &Target,
    cluster: &GetStatusResponse,
    plan: &DrillPlan,
) -> Result<Vec<Member>, Error> {
    let mut addresses: Vec<String> = cluster.masters.iter().map(|master| master.grpc.clone()).collect();
    addresses.extend(target.resolve()?.endpoints);
    let connect = async |address: String| {
        // A retry would hide the failures that the drill measures.
        let channel = target.with_endpoints(address).ok()?.connect_any().await.ok()?.pin().await;
        // A master that is already unhealthy is not expected to recover.
        read_barrier(&channel).await.ok()?;
        let own = status(&channel, true).await.ok().filter(|own| own.cluster_id == cluster.cluster_id)?;
        Some(Member { is_affected: plan.masters.contains(&own.answered_by), name: own.answered_by, channel })
    };
    let attempts = addresses.into_iter().map(|address| timeout(CONNECT_TIMEOUT, connect(address)));
    let mut members: Vec<Member> = join_all(attempts).await.into_iter().flatten().flatten().collect();
    members.sort_by_key(|member| (member.is_affected, member.name.clone()));
    members.dedup_by(|one, other| one.name == other.name);
    Ok(members)
}

async fn status(channel: &Channel, stale: bool) -> Result<GetStatusResponse, Status> {
    bounded(MasterServiceClient::new(channel.clone()).get_status(GetStatusRequest { stale })).await
}

/// SIGINT and SIGTERM. They end the current phase rather than the process, so that the probe data is removed.
struct Signals([Signal; 2]);

impl Signals {
    fn listen() -> std::io::Result<Self> {
        Ok(Self([signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?]))
    }

    async fn next(&mut self) {
        let [interrupt, terminate] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    }
}
