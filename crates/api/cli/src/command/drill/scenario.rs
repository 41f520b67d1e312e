//! Runs a drill: probes, fault, recovery, verification and cleanup.

use super::application::{Application, ProbeArgs};
use super::fault::{Ending, Fault};
use super::probe::{Member, Probe, bounded, read_barrier};
use super::report::{Report, TaskSummary, downtime, longest_gap};
use super::timeline::{Event, offset_ms};
use super::workload::Workload;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::Invoker;
use crate::output::short;
use barque_client::Channel;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{GetStatusRequest, GetStatusResponse};
use futures::future::join_all;
use std::ops::Range;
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
    application: &'a Application,
    workload: Workload,
    fault: Fault,
    recovery_timeout: Duration,
    signals: Signals,
    /// The time of the probe's first write, from which the timeline counts.
    origin: Instant,
}

/// What happened from the start of the fault until the recovery.
struct Course {
    fault: Range<Instant>,
    /// When the masters confirmed the fault. Until then, a request can still have been served without it.
    confirmed_at: Instant,
    aborted: Option<String>,
    recovery_ms: Option<u128>,
    problems: Vec<String>,
}

pub(super) async fn run(
    target: &Target,
    fault: Fault,
    probes: &ProbeArgs,
    recovery_timeout: Duration,
) -> Result<Report, Error> {
    let channel = target.connect().await?;
    let before = status(&channel, false).await?;

    let members = &connect_all(target, &before, fault.masters()).await?;
    let coordinator = members.iter().find(|member| !member.is_affected).ok_or_else(|| {
        let message =
            "only masters that the drill affects are reachable from here; add another to --endpoint";
        Error::CheckFailed(message.into())
    })?;
    let coordinator = &coordinator.channel;

    let duration = fault.duration();
    let application = &Application::prepare(probes, &Invoker::new(coordinator.clone()), duration).await?;
    let workload = Workload::capture(coordinator).await?;

    let probe = &Probe::new(members.len(), duration, duration + recovery_timeout + VERIFICATION_ALLOWANCE);
    let signals = Signals::listen()?;
    probe.prepare(coordinator).await?;

    let origin = Instant::now();
    let mut scenario = Scenario {
        members,
        coordinator,
        probe,
        application,
        workload,
        fault,
        recovery_timeout,
        signals,
        origin,
    };
    let course = tokio::select! {
        course = scenario.observe() => course,
        _ = async { tokio::join!(probe.run(members), application.run()) } => {
            Err(Error::CheckFailed("the probes stopped".into()))
        }
    };

    let result = async { Ok::<_, Error>(scenario.report(course?, before.leader).await) }.await;
    let cleaned = clean_up(probe, members).await;

    let mut report = result?;
    report.problems.extend(cleaned.err().map(|status| format!("probe alarms remain: {}", status.message())));
    Ok(report.evaluate())
}

impl Scenario<'_> {
    async fn observe(&mut self) -> Result<Course, Error> {
        sleep(MARGIN).await;
        let mut course = self.inject().await?;

        eprintln!("The fault has ended; waiting for recovery.");
        match self.wait_for_recovery(course.fault.end).await {
            Some(pending) => course.problems.push(pending),
            None => course.recovery_ms = Some(course.fault.end.elapsed().as_millis()),
        }

        let is_undecided = course.aborted.is_none() && course.problems.is_empty();
        let reaction_time = self.application.reaction_time().saturating_sub(course.fault.end.elapsed());
        if is_undecided && !reaction_time.is_zero() {
            eprintln!("Watching the alarms for another {} s.", reaction_time.as_secs() + 1);
            let is_interrupted = timeout(reaction_time, self.signals.next()).await.is_ok();
            course
                .problems
                .extend(is_interrupted.then(|| "the watch of the alarms was interrupted".to_owned()));
        }

        sleep(MARGIN).await;
        Ok(course)
    }

    /// Injects the fault and returns when it has ended.
    async fn inject(&mut self) -> Result<Course, Error> {
        let started_at = Instant::now();
        let mut control = self.fault.start(self.coordinator).await?;
        let confirmed_at = Instant::now();
        eprintln!("The fault is in effect. Press Ctrl-C to end it early.");

        let harm = async {
            loop {
                sleep(POLL_INTERVAL).await;
                if self.probe.silence().unwrap_or_else(|| started_at.elapsed()) >= OUTAGE_MAX {
                    return format!("no master responded for {} s", OUTAGE_MAX.as_secs());
                }
                if let Some(violation) = self.application.violation() {
                    return violation;
                }
            }
        };
        // The fault expires on the agents before the command learns of it.
        let expires_at = started_at + self.fault.duration();
        let is_timed = control.is_some();

        let ending = tokio::select! {
            () = self.signals.next() => Ending::Aborted("interrupted".to_owned()),
            reason = harm => Ending::Aborted(reason),
            ending = self.fault.hold(&mut control) => ending,
        };
        let ended_at = if is_timed { expires_at.min(Instant::now()) } else { Instant::now() };

        let mut course = Course {
            fault: started_at..ended_at,
            confirmed_at,
            aborted: None,
            recovery_ms: None,
            problems: Vec::new(),
        };
        match ending {
            Ending::Completed => {}
            Ending::Aborted(reason) => course.aborted = Some(reason),
            Ending::Failed(reason) => course.problems.push(reason),
        }

        let ended = timeout(self.recovery_timeout, self.fault.end(control)).await;
        let ended =
            ended.map_or(Err("timed out".to_owned()), |ended| ended.map_err(|error| error.to_string()));
        course.problems.extend(ended.err().map(|cause| format!("failed to stop the experiment: {cause}")));
        Ok(course)
    }

    /// Waits until everything has recovered. On a timeout or a signal, returns what has not.
    async fn wait_for_recovery(&mut self, since: Instant) -> Option<String> {
        let Self { members, coordinator, application, workload, fault, .. } = self;
        let pending = async || {
            let results = join_all(members.iter().map(|member| read_barrier(&member.channel))).await;
            if let Some((member, _)) = members.iter().zip(results).find(|(_, result)| result.is_err()) {
                return Some(format!("master {} does not serve reads", member.name));
            }

            let pending = workload.pending(coordinator, fault.instances()).await;
            pending
                .unwrap_or_else(|status| Some(status.message().to_owned()))
                .or_else(|| application.pending(since))
        };

        let mut last = "recovery was not checked".to_owned();
        let polling = async {
            while let Some(pending) = pending().await {
                last = pending;
                if since.elapsed() > self.recovery_timeout {
                    return false;
                }
                sleep(POLL_INTERVAL).await;
            }
            true
        };
        let has_recovered = tokio::select! {
            () = self.signals.next() => false,
            has_recovered = polling => has_recovered,
        };
        (!has_recovered).then_some(last)
    }

    /// Verifies the writes and the tasks, and collects the measurements.
    async fn report(&self, course: Course, leader_before: String) -> Report {
        let Course { fault, confirmed_at, aborted, recovery_ms, mut problems } = course;
        let duration_ms = self.origin.elapsed().as_millis();
        let probes = self.application.reports(self.origin, &self.periods(&(confirmed_at..fault.end)));

        let mut spared = self.fault.instances().iter().filter(|it| !it.reaches_tasks && it.running_tasks > 0);
        if let Some(instance) = spared.next().filter(|_| !probes.is_empty()) {
            problems.push(format!(
                "the probes prove nothing, because the tasks of {} were not cut off",
                instance.name
            ));
        }

        let (lost_writes, verified_on) = self.probe.verify(self.members).await;
        if verified_on.len() < self.members.len() {
            problems.push("some masters did not respond to the verification".to_owned());
        }

        let changes = self.workload.changes(self.coordinator, self.probe.started_at_ms()).await;
        let (started_tasks, stopped_tasks) = changes.unwrap_or_else(|status| {
            problems.push(format!("failed to list the tasks: {}", status.message()));
            (Vec::new(), Vec::new())
        });
        let leader_after =
            status(self.coordinator, true).await.map(|status| status.leader).unwrap_or_default();

        let history = self.probe.history.borrow();
        let failed_reads = history.reads.iter().filter(|read| !read.is_ok).count();
        let report = Report {
            probes,
            duration_ms,
            fault_started_at_ms: offset_ms(self.origin, fault.start),
            fault_ms: offset_ms(fault.start, fault.end),
            aborted,
            leader_before,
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
            recovery_ms,
            problems,
            ..self.fault.to_report()
        };
        Report { timeline: self.events(&report), ..report }
    }

    /// Returns the periods in which the application had to cope with a fault: `whole`, or each action of an experiment.
    fn periods(&self, whole: &Range<Instant>) -> Vec<Range<Instant>> {
        let Fault::Experiment(experiment) = &self.fault else { return vec![whole.clone()] };

        let instant = |at_ms: u64| {
            self.origin + Duration::from_millis(at_ms.saturating_sub(self.probe.started_at_ms()))
        };
        experiment
            .periods_ms()
            .into_iter()
            .map(|it| instant(it.start)..instant(it.end).min(whole.end))
            .collect()
    }

    /// Returns what the masters have done, and what they have recorded on their own clock.
    fn events(&self, report: &Report) -> Vec<Event> {
        let recorded = |source, (at_ms, message): (u64, String)| Event {
            at_ms: at_ms.saturating_sub(self.probe.started_at_ms()).into(),
            source,
            message,
        };
        let of_task = |task: &TaskSummary, change: &str| {
            let service = task.service.as_ref().map(|name| format!(" of {name}")).unwrap_or_default();
            recorded(
                "tasks",
                (
                    task.changed_at_ms,
                    format!("task {}{service} on {} {change}", short(&task.id), task.instance),
                ),
            )
        };

        let mut events: Vec<Event> =
            self.fault.events().into_iter().map(|event| recorded("fault", event)).collect();
        events.extend(report.started_tasks.iter().map(|task| of_task(task, "started")));
        events.extend(
            report
                .stopped_tasks
                .iter()
                .map(|task| of_task(task, &format!("stopped: {}", task.stopped_reason))),
        );

        let gap = longest_gap(&self.probe.history.borrow().writes);
        if let Some(gap) = gap.filter(|_| report.leader_after != report.leader_before) {
            let resumed = format!("writes resumed; {} is the leader", report.leader_after);
            for (at, message) in [(gap.start, "writes paused".to_owned()), (gap.end, resumed)] {
                events.push(Event { at_ms: offset_ms(self.origin, at), source: "masters", message });
            }
        }
        events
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
    affected: &[String],
) -> Result<Vec<Member>, Error> {
    let mut addresses: Vec<String> = cluster.masters.iter().map(|master| master.grpc.clone()).collect();
    addresses.extend(target.resolve()?.endpoints);
    let connect = async |address: String| {
        // A retry would hide the failures that the drill measures.
        let channel = target.with_endpoints(address).ok()?.connect_any().await.ok()?.pin().await;
        // A master that is already unhealthy is not expected to recover.
        read_barrier(&channel).await.ok()?;
        let own = status(&channel, true).await.ok().filter(|own| own.cluster_id == cluster.cluster_id)?;
        Some(Member { is_affected: affected.contains(&own.answered_by), name: own.answered_by, channel })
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
