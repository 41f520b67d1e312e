//! Coordinates failover drills.
//!
//! ```text
//! reserve all masters -> check quorum -> prepare agents -> inject -> hold the control streams -> release
//! ```
//!
//! Each affected process ends its own fault at the deadline, or earlier when its control stream closes. A
//! fault therefore never outlives its caller or its coordinator for longer than its duration.

mod fault;
mod quorum;

pub(crate) use fault::{FaultStream, inject, report_health};

use crate::dispatcher::Dispatcher;
use crate::inner::Inner;
use barque_model::InstanceId;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{FaultRequest, StreamFrame};
use barque_proto::peer::v1::{InjectFaultRequest, InjectFaultResponse, ReserveDrillRequest};
use barque_streams::{AgentStream, DrillError, DrillFault, RunningDrill, Streams};
use futures::future::{BoxFuture, join_all, select_all, try_join_all};
use futures::{FutureExt, StreamExt, TryStreamExt};
use quorum::Reports;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tonic::Streaming;

/// Timeout of a reservation request, which includes a linearizable read.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for preparing and injecting the fault on all masters and agents.
const START_TIMEOUT: Duration = Duration::from_secs(15);
/// Interval at which reservations are repeated, so that a restarted master learns of the drill.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// Number of agents that are prepared concurrently.
const PREPARE_CONCURRENCY: usize = 32;

/// Completes when the fault of one process has ended, with the name of that process.
type Control = BoxFuture<'static, String>;

/// Returns the number of healthy voters that would remain, if they form a quorum.
pub(crate) async fn check(inner: &Inner, fault: &DrillFault) -> Result<usize, DrillError> {
    reserve_and_check(inner, fault, ReserveDrillRequest::default()).await
}

/// Starts a drill in the background, so that its reservations are released even if the caller disconnects.
pub(crate) async fn start(
    dispatcher: &Dispatcher,
    caller: &str,
    fault: DrillFault,
) -> Result<RunningDrill, DrillError> {
    if fault.masters.contains(&dispatcher.inner.config.node_id) {
        let reason = "it affects the master that received the call; call another master";
        return Err(DrillError::Unavailable(reason.to_owned()));
    }
    let (started, result) = oneshot::channel();
    let drill = Drill {
        dispatcher: dispatcher.clone(),
        id: rand::random::<u64>().max(1),
        caller: caller.to_owned(),
        fault,
    };
    let stop = dispatcher.inner.stop.clone();
    dispatcher.inner.tasks.spawn(async move { stop.run_until_cancelled(drill.run(started)).await });
    result.await.unwrap_or_else(|_| Err(DrillError::Unavailable("this master is shutting down".to_owned())))
}

struct Drill {
    dispatcher: Dispatcher,
    id: u64,
    caller: String,
    fault: DrillFault,
}

impl Drill {
    async fn run(self, mut started: oneshot::Sender<Result<RunningDrill, DrillError>>) {
        let inner = &self.dispatcher.inner;
        let starting = async {
            let reservation = self.reservation(RESERVE_TIMEOUT + START_TIMEOUT + self.fault.duration);
            reserve_and_check(inner, &self.fault, reservation).await?;
            let timed_out = DrillError::Unavailable("a master or agent did not respond in time".to_owned());
            let injected = tokio::select! {
                biased;
                () = started.closed() => return Err(timed_out),
                injected = timeout(START_TIMEOUT, self.inject()) => injected,
            };
            injected.unwrap_or(Err(timed_out))
        };
        // A send fails only if the caller has disconnected.
        match starting.await {
            Ok((controls, deadline)) => {
                let (mut ended, running) = oneshot::channel();
                let _ = started.send(Ok(running));
                let aborted = tokio::select! {
                    () = ended.closed() => None,
                    aborted = self.hold(controls, deadline) => aborted,
                };
                self.release().await;
                let _ = ended.send(aborted);
            }
            Err(error) => {
                let _ = started.send(Err(error));
                self.release().await;
            }
        }
    }

    fn reservation(&self, ttl: Duration) -> ReserveDrillRequest {
        ReserveDrillRequest { drill_id: self.id, ttl_ms: millis(ttl) }
    }

    async fn release(&self) {
        reserve(&self.dispatcher.inner, self.reservation(Duration::ZERO), &BTreeSet::new()).await;
    }

    /// Returns the control streams, and the time before which no fault expires. Agents are affected first,
    /// because their streams may run through an affected master.
    async fn inject(&self) -> Result<(Vec<Control>, Instant), DrillError> {
        let preparing: Vec<_> = self.fault.instances.keys().map(|id| self.prepare_agent(*id)).collect();
        let agents: Vec<(InstanceId, AgentStream)> =
            futures::stream::iter(preparing).buffer_unordered(PREPARE_CONCURRENCY).try_collect().await?;
        let deadline = Instant::now() + self.fault.duration;
        let mut controls = try_join_all(agents.into_iter().map(isolate_agent)).await?;
        controls.extend(try_join_all(self.fault.masters.iter().map(|id| self.isolate_master(*id))).await?);
        Ok((controls, deadline))
    }

    async fn prepare_agent(&self, id: InstanceId) -> Result<(InstanceId, AgentStream), DrillError> {
        let request = FaultRequest {
            caller: self.caller.clone(),
            duration_ms: millis(self.fault.duration),
            task_fault: self.fault.task_fault.clone(),
            tasks: self.fault.instances.get(&id).into_iter().flatten().map(ToString::to_string).collect(),
        };
        let opened = self.dispatcher.open(id, StreamRequest::Fault(request)).await;
        let mut stream = opened.map_err(|_| agent_error(id, "it is not connected"))?;
        acknowledged(id, &mut stream).await?;
        Ok((id, stream))
    }

    async fn isolate_master(&self, id: u64) -> Result<Control, DrillError> {
        let inner = &self.dispatcher.inner;
        let node = inner.replica.consensus().status().members.remove(&id).unwrap_or_default();
        let failed = |cause: &str| DrillError::Unavailable(format!("master {} failed: {cause}", node.name));
        let client = inner.peers.dedicated_client(&node.control_addr);
        let request = InjectFaultRequest {
            drill_id: self.id,
            duration_ms: millis(self.fault.duration),
            peers_only: self.fault.is_partition,
            caller: self.caller.clone(),
        };
        let response = client.ok_or_else(|| failed("its address is invalid"))?.inject_fault(request).await;
        let mut stream: Streaming<InjectFaultResponse> =
            response.map_err(|status| failed(status.message()))?.into_inner();
        let name = format!("master {}", node.name);
        Ok(Box::pin(async move {
            while let Ok(Some(_)) = stream.message().await {}
            name
        }))
    }

    /// Waits until all faults have ended. If one ends before `deadline`, ends the others and returns why.
    async fn hold(&self, controls: Vec<Control>, deadline: Instant) -> Option<String> {
        let ending = async {
            // Stopping tasks involves no process, but no other drill may start while they recover.
            if controls.is_empty() {
                tokio::time::sleep_until(deadline).await;
                return None;
            }
            let (name, _, others) = select_all(controls).await;
            if Instant::now() < deadline {
                return Some(format!("the control connection to {name} was lost"));
            }
            let _ = timeout(START_TIMEOUT, join_all(others)).await;
            None
        };
        let renewing = async {
            loop {
                tokio::time::sleep(RENEW_INTERVAL).await;
                let ttl = deadline.saturating_duration_since(Instant::now()) + START_TIMEOUT;
                reserve(&self.dispatcher.inner, self.reservation(ttl), &self.fault.masters).await;
            }
        };
        tokio::select! {
            aborted = ending => aborted,
            () = renewing => None,
        }
    }
}

async fn isolate_agent((id, mut stream): (InstanceId, AgentStream)) -> Result<Control, DrillError> {
    let start = StreamFrame { frame: Some(Frame::Input(bytes::Bytes::new())) };
    stream.to_agent.send(start).await.map_err(|_| agent_error(id, "it disconnected"))?;
    acknowledged(id, &mut stream).await?;
    let ended = async move {
        // Both directions must stay open, because the agent ends the fault when its input closes.
        let AgentStream { to_agent: _to_agent, mut from_agent } = stream;
        from_agent.recv().await;
        format!("the agent of instance {id}")
    };
    Ok(ended.boxed())
}

async fn acknowledged(id: InstanceId, stream: &mut AgentStream) -> Result<(), DrillError> {
    match stream.from_agent.recv().await.and_then(|frame| frame.frame) {
        Some(Frame::Connected(_)) => Ok(()),
        Some(Frame::End(end)) => Err(agent_error(id, &end.error)),
        Some(_) | None => Err(agent_error(id, "it disconnected")),
    }
}

fn agent_error(id: InstanceId, cause: &str) -> DrillError {
    DrillError::Unavailable(format!("the agent of instance {id} failed: {cause}"))
}

async fn reserve_and_check(
    inner: &Inner,
    fault: &DrillFault,
    request: ReserveDrillRequest,
) -> Result<usize, DrillError> {
    let reports = reserve(inner, request, &BTreeSet::new()).await;
    let status = inner.replica.consensus().status();
    let remaining = quorum::check(&status.voters, &fault.masters, &reports)?;
    let silent = fault.masters.iter().find(|id| !reports.contains_key(*id));
    match silent.and_then(|id| status.members.get(id)) {
        Some(node) => Err(DrillError::Unavailable(format!("master {} is already unreachable", node.name))),
        None => Ok(remaining),
    }
}

/// Sends a reservation request to all members except `skipped`. Returns the responses.
async fn reserve(inner: &Inner, request: ReserveDrillRequest, skipped: &BTreeSet<u64>) -> Reports {
    let mut members = inner.replica.consensus().status().members;
    members.retain(|id, _| !skipped.contains(id));
    let calls = members.into_iter().map(|(id, node)| async move {
        if id == inner.config.node_id {
            return Some((node.name, Ok(report_health(inner, request).await)));
        }
        let mut client = inner.peers.client(&node.control_addr)?;
        let response = timeout(RESERVE_TIMEOUT, client.reserve_drill(request)).await.ok()?;
        Some((node.name, response.map(tonic::Response::into_inner)))
    });
    let mut reports = Reports::new();
    for (name, response) in join_all(calls).await.into_iter().flatten() {
        match response {
            Ok(report) => drop(reports.insert(report.node_id, report)),
            Err(status) => tracing::debug!(master = name, %status, "failed to reserve a master for a drill"),
        }
    }
    reports
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
