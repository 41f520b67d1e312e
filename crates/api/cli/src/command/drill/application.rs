//! Observes the user's application during a drill, through URLs and alarms.

use super::outage::{self, Limits, Observation, Outcome, ProbeReport};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use clap::Args;
use futures::StreamExt;
use futures::future::join_all;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_stream::wrappers::IntervalStream;
use url::Url;

/// The interval between requests to a URL. They do not wait for each other, as those of real clients do not.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);
const ALARM_INTERVAL: Duration = Duration::from_millis(500);
/// The number of consecutive successful requests that end an outage.
const RECOVERY_STREAK: usize = 20;
/// The period that is assumed for an alarm without one of its own.
const ALARM_PERIOD_DEFAULT_S: u64 = 60;
/// How long after the end of a period its data has reached an alarm.
const ALARM_DELAY: Duration = Duration::from_secs(15);

/// The probes of a drill, and what they must observe for it to pass.
#[derive(Debug, Args)]
pub(super) struct ProbeArgs {
    /// URL of your application, which must respond with a status below 400 after any redirects; may be repeated
    #[arg(long = "probe", value_name = "URL")]
    urls: Vec<Url>,
    /// CloudWatch alarm of your application, which must not enter the state ALARM; may be repeated
    #[arg(long = "alarm", value_name = "NAME")]
    alarms: Vec<String>,
    /// Timeout of each request to a URL
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=60))]
    probe_timeout: u32,
    /// Fail, and end the fault, if requests to a URL keep failing for longer than this
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    max_recovery: u32,
    /// Fail if more requests to a URL fail [default: no limit]
    #[arg(long, value_name = "NUMBER")]
    max_failed_requests: Option<usize>,
}

enum Subject {
    Url(reqwest::Client, Url),
    Alarm { invoker: Invoker, name: String, period: Duration },
}

struct Probe {
    subject: Subject,
    limits: Limits,
    /// In the order in which they began.
    observations: RefCell<Vec<Observation>>,
}

/// All probes of a drill.
pub(super) struct Application(Vec<Probe>);

impl Application {
    /// Creates the probes, and checks that the application is healthy before the fault.
    pub(super) async fn prepare(
        arguments: &ProbeArgs,
        invoker: &Invoker,
        fault: Duration,
    ) -> Result<Self, Error> {
        let mut probes = Vec::new();

        for url in &arguments.urls {
            let client = http_client(url, Duration::from_secs(arguments.probe_timeout.into()))?;
            let limits = Limits {
                streak: RECOVERY_STREAK,
                recovery: Some(Duration::from_secs(arguments.max_recovery.into())),
                failures: arguments.max_failed_requests,
            };
            probes.push(Probe {
                subject: Subject::Url(client, url.clone()),
                limits,
                observations: RefCell::default(),
            });
        }

        for name in &arguments.alarms {
            let alarm = describe_alarm(invoker, name).await?;
            let period = Duration::from_secs(alarm["Period"].as_u64().unwrap_or(ALARM_PERIOD_DEFAULT_S));

            let count =
                alarm["DatapointsToAlarm"].as_u64().or(alarm["EvaluationPeriods"].as_u64()).unwrap_or(1);
            let needed_s = period.as_secs() * count;
            if needed_s > fault.as_secs() {
                eprintln!(
                    "warning: the alarm {name} evaluates {needed_s} s of data, so it may miss this fault."
                );
            }

            let subject = Subject::Alarm { invoker: invoker.clone(), name: name.clone(), period };
            let limits = Limits { streak: 1, recovery: None, failures: Some(0) };
            probes.push(Probe { subject, limits, observations: RefCell::default() });
        }

        for probe in &probes {
            if let Outcome::Failed(cause) = probe.observe().await {
                let name = probe.name();
                return Err(Error::CheckFailed(format!(
                    "{name} fails before the drill, so no fault was injected: {cause}"
                )));
            }
        }
        Ok(Self(probes))
    }

    /// Observes until the future is dropped.
    pub(super) async fn run(&self) {
        join_all(self.0.iter().map(Probe::run)).await;
        std::future::pending().await
    }

    /// Returns why the drill can no longer pass, so that its fault need not continue.
    pub(super) fn violation(&self) -> Option<String> {
        self.0.iter().find_map(|probe| {
            let cause = outage::violation(&probe.observations.borrow(), &probe.limits)?;
            Some(format!("{} {cause}", probe.name()))
        })
    }

    /// Returns a probe that has not recovered from a fault that ended at `ended_at`.
    pub(super) fn pending(&self, ended_at: Instant) -> Option<String> {
        let is_pending =
            |probe: &&Probe| !outage::has_recovered(&probe.observations.borrow(), &probe.limits, ended_at);
        self.0.iter().find(is_pending).map(|probe| format!("{} has not recovered", probe.name()))
    }

    /// Returns how long after a fault an alarm can still react to it.
    pub(super) fn reaction_time(&self) -> Duration {
        let period = |probe: &Probe| {
            if let Subject::Alarm { period, .. } = probe.subject { Some(period + ALARM_DELAY) } else { None }
        };
        self.0.iter().filter_map(period).max().unwrap_or_default()
    }

    /// Evaluates each probe. The reports count their times from `origin`.
    pub(super) fn reports(&self, origin: Instant, faults: &[Range<Instant>]) -> Vec<ProbeReport> {
        let report = |probe: &Probe| {
            let kind = if matches!(probe.subject, Subject::Url(..)) { "url" } else { "alarm" };
            let report = outage::evaluate(&probe.observations.borrow(), &probe.limits, origin, faults);
            ProbeReport { name: probe.name(), kind, ..report }
        };
        self.0.iter().map(report).collect()
    }
}

impl Probe {
    fn name(&self) -> String {
        match &self.subject {
            Subject::Url(_, url) => {
                // Reports end up in the logs of CI.
                let mut url = url.clone();
                let _ = url.set_password(None);
                url.into()
            }
            Subject::Alarm { name, .. } => format!("alarm {name}"),
        }
    }

    async fn run(&self) {
        let interval =
            if matches!(self.subject, Subject::Url(..)) { REQUEST_INTERVAL } else { ALARM_INTERVAL };
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let record = async |_| {
            let sent_at = Instant::now();
            let position = self.observations.borrow().len();
            self.observations.borrow_mut().push(Observation {
                sent_at,
                ended_at: sent_at,
                outcome: Outcome::Pending,
            });

            let outcome = self.observe().await;
            self.observations.borrow_mut()[position] =
                Observation { sent_at, ended_at: Instant::now(), outcome };
        };
        IntervalStream::new(ticks).for_each_concurrent(None, record).await;
    }

    async fn observe(&self) -> Outcome {
        match &self.subject {
            Subject::Url(client, url) => match request(client, url).await {
                Ok(()) => Outcome::Served,
                Err(error) if error.is_timeout() => Outcome::Failed("timed out".to_owned()),
                Err(error) => Outcome::Failed(barque_identity::root_cause(&error.without_url())),
            },
            Subject::Alarm { invoker, name, .. } => match describe_alarm(invoker, name).await {
                Ok(alarm) if alarm["StateValue"] == "ALARM" => Outcome::Failed(text(&alarm["StateReason"])),
                Ok(_) => Outcome::Served,
                // The masters may be electing a leader, which says nothing about the application.
                Err(_) => Outcome::Unknown,
            },
        }
    }
}

/// Returns a client that opens a connection for each request, so that each resolves the name again.
fn http_client(url: &Url, timeout: Duration) -> Result<reqwest::Client, Error> {
    let failed =
        |error: &dyn std::error::Error| Error::CheckFailed(format!("failed to create the probe: {error}"));
    let tls = barque_outbound::tls_config(barque_outbound::system_roots()).map_err(|error| failed(&error))?;

    // The connect timeout is divided among the name's addresses, so an address that is lost leaves time for the others.
    let builder = reqwest::Client::builder().timeout(timeout).connect_timeout(timeout * 3 / 5);
    let mut builder = builder.pool_max_idle_per_host(0);

    // Browsers and curl resolve these names themselves (RFC 6761), and `barque dev` gives them to load balancers.
    if let Some(name) = url.domain().filter(|name| name.ends_with(".localhost")) {
        builder = builder.resolve(name, (std::net::Ipv4Addr::LOCALHOST, 0).into());
    }
    builder.tls_backend_preconfigured(tls).user_agent("barque-drill").build().map_err(|error| failed(&error))
}

async fn request(client: &reqwest::Client, url: &Url) -> reqwest::Result<()> {
    let mut response = client.get(url.clone()).send().await?.error_for_status()?;
    while response.chunk().await?.is_some() {}
    Ok(())
}

async fn describe_alarm(invoker: &Invoker, name: &str) -> Result<Value, Error> {
    let input = json!({"AlarmNames": [name], "AlarmTypes": ["MetricAlarm", "CompositeAlarm"]});
    let output = invoker.call("cloudwatch:DescribeAlarms", input).await?;

    let found = output["MetricAlarms"].get(0).or(output["CompositeAlarms"].get(0));
    found
        .cloned()
        .ok_or_else(|| Error::Input(format!("the alarm {name} does not exist: see `barque alarm ls`")))
}
