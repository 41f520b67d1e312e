//! The actions and their parameters, from the FIS actions reference.

use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{
    BlackholePort, CpuStress, Destinations, KillProcess, Kind, Latency, PacketLoss,
};
use barque_service_kit::Error;
use barque_streams::task_fault::{DURATION_MAX, validate};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

pub(crate) const TASK: &str = "aws:ecs:task";
pub(crate) const CLUSTER: &str = "aws:ecs:cluster";

/// What an action does to each of its resources.
#[derive(Debug, Clone)]
pub(crate) enum Effect {
    Wait,
    StopTask,
    Drain {
        percent: u32,
    },
    /// `document` is the SSM document with which AWS injects the fault, and on which policies allow it.
    InTask {
        fault: TaskFault,
        document: &'static str,
    },
}

/// An action that Barque offers.
pub(crate) struct Action {
    pub(crate) id: &'static str,
    pub(crate) description: &'static str,
    /// The key of the action's target, and its resource type.
    pub(crate) target: Option<(&'static str, &'static str)>,
    /// The name of each parameter, with its default unless it is required.
    pub(crate) parameters: &'static [(&'static str, Option<&'static str>)],
    effect: fn(&Parameters<'_>) -> Result<Effect, Error>,
}

const TASKS: Option<(&str, &str)> = Some(("Tasks", TASK));
const DURATION: (&str, Option<&str>) = ("duration", None);
const SOURCES: (&str, Option<&str>) = ("sources", Some("ALL"));
const FLOWS: (&str, Option<&str>) = ("flowsPercent", Some("100"));
/// These two configure AWS's sidecar, which Barque does not need.
const INSTALL: (&str, Option<&str>) = ("installDependencies", Some("true"));
const ENDPOINTS: (&str, Option<&str>) = ("useEcsFaultInjectionEndpoints", Some("false"));

/// All actions, sorted by ID.
pub(crate) const ACTIONS: [Action; 8] = [
    Action {
        id: "aws:ecs:drain-container-instances",
        description: "Drains a share of the container instances of each cluster, and then activates them again.",
        target: Some(("Clusters", CLUSTER)),
        parameters: &[DURATION, ("drainagePercentage", None)],
        effect: |given| Ok(Effect::Drain { percent: given.number("drainagePercentage", 1..=100)? }),
    },
    Action {
        id: "aws:ecs:stop-task",
        description: "Stops the tasks.",
        target: TASKS,
        parameters: &[],
        effect: |_| Ok(Effect::StopTask),
    },
    Action {
        id: "aws:ecs:task-cpu-stress",
        description: "Uses the CPU of the tasks.",
        target: TASKS,
        parameters: &[DURATION, ("percent", Some("100")), ("workers", Some("0")), INSTALL],
        effect: cpu_stress,
    },
    Action {
        id: "aws:ecs:task-kill-process",
        description: "Sends a signal to the processes of one name in the tasks.",
        target: TASKS,
        parameters: &[("processName", None), ("signal", Some("SIGTERM")), INSTALL],
        effect: kill_process,
    },
    Action {
        id: "aws:ecs:task-network-blackhole-port",
        description: "Drops the inbound or outbound packets of the tasks for one port.",
        target: TASKS,
        parameters: &[
            DURATION,
            ("port", None),
            ("trafficType", None),
            ("protocol", Some("tcp")),
            INSTALL,
            ENDPOINTS,
        ],
        effect: blackhole_port,
    },
    Action {
        id: "aws:ecs:task-network-latency",
        description: "Delays the outbound packets of the tasks.",
        target: TASKS,
        parameters: &[
            DURATION,
            ("delayMilliseconds", Some("200")),
            ("jitterMilliseconds", Some("10")),
            SOURCES,
            FLOWS,
            INSTALL,
            ENDPOINTS,
        ],
        effect: latency,
    },
    Action {
        id: "aws:ecs:task-network-packet-loss",
        description: "Drops a share of the outbound packets of the tasks.",
        target: TASKS,
        parameters: &[DURATION, ("lossPercent", Some("7")), SOURCES, FLOWS, INSTALL, ENDPOINTS],
        effect: packet_loss,
    },
    Action {
        id: "aws:fis:wait",
        description: "Waits.",
        target: None,
        parameters: &[DURATION],
        effect: |_| Ok(Effect::Wait),
    },
];

impl Action {
    pub(crate) fn find(id: &str) -> Option<&'static Self> {
        ACTIONS.iter().find(|action| action.id == id)
    }

    /// Returns the effect of the action with these parameters, and its duration unless it is instantaneous.
    pub(crate) fn parse(
        &self,
        given: &BTreeMap<String, String>,
    ) -> Result<(Effect, Option<Duration>), Error> {
        let is_known = |name: &&String| self.parameters.iter().any(|(known, _)| known == name);
        if let Some(name) = given.keys().find(|name| !is_known(name)) {
            return Err(Error::invalid(format!("{} has no parameter {name}.", self.id)));
        }

        let mut parameters = Parameters(BTreeMap::new());
        for (name, default) in self.parameters {
            let value = given.get(*name).map(String::as_str).or(*default);
            let missing = || Error::invalid(format!("{} requires the parameter {name}.", self.id));
            parameters.0.insert(name, value.ok_or_else(missing)?);
        }

        let duration = parameters.0.contains_key(DURATION.0).then(|| parameters.duration()).transpose()?;
        Ok(((self.effect)(&parameters)?, duration))
    }
}

/// The value of every parameter of an action.
struct Parameters<'a>(BTreeMap<&'static str, &'a str>);

impl Parameters<'_> {
    fn text(&self, name: &str) -> &str {
        self.0.get(name).copied().unwrap_or_default()
    }

    fn invalid(&self, name: &str, expected: &str) -> Error {
        Error::invalid(format!("The parameter {name} is '{:.64}', but must be {expected}.", self.text(name)))
    }

    fn number(&self, name: &str, range: RangeInclusive<u32>) -> Result<u32, Error> {
        let number = self.text(name).parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| self.invalid(name, &format!("between {} and {}", range.start(), range.end())))
    }

    /// Returns a number whose range [`validate`] checks.
    fn any_number(&self, name: &str) -> Result<u32, Error> {
        self.text(name).parse().map_err(|_| self.invalid(name, "a whole number"))
    }

    /// Returns whether the parameter is the second of two `choices`.
    fn is_second(&self, name: &str, choices: [&str; 2]) -> Result<bool, Error> {
        let position = choices.iter().position(|choice| *choice == self.text(name));
        position.map(|position| position == 1).ok_or_else(|| self.invalid(name, &choices.join(" or ")))
    }

    fn duration(&self) -> Result<Duration, Error> {
        let parsed = jiff::fmt::temporal::SpanParser::new().parse_duration(self.text(DURATION.0)).ok();
        let duration = parsed.and_then(|parsed| Duration::try_from(parsed).ok());

        let duration = duration.filter(|duration| (Duration::from_secs(1)..=DURATION_MAX).contains(duration));
        duration.ok_or_else(|| self.invalid(DURATION.0, "an ISO 8601 duration from PT1S to PT12H"))
    }

    fn destinations(&self) -> Result<Option<Destinations>, Error> {
        let sources: Vec<&str> = self.text(SOURCES.0).split(',').collect();
        if sources.iter().any(|source| ["DYNAMODB", "S3"].contains(source)) {
            return Err(self.invalid(SOURCES.0, "ALL, or addresses, CIDR blocks, domain names and zones"));
        }

        Ok(Some(Destinations {
            included: sources.iter().filter(|_| !sources.contains(&"ALL")).map(ToString::to_string).collect(),
            excluded: Vec::new(),
            flows_percent: self.number(FLOWS.0, 1..=100)?,
        }))
    }
}

fn in_task(kind: Kind, document: &'static str) -> Result<Effect, Error> {
    let fault = TaskFault { kind: Some(kind) };
    validate(&fault).map_err(|error| Error::invalid(format!("A parameter is invalid: {error}.")))?;
    Ok(Effect::InTask { fault, document })
}

fn cpu_stress(given: &Parameters<'_>) -> Result<Effect, Error> {
    let stress = CpuStress { percent: given.any_number("percent")?, workers: given.any_number("workers")? };
    in_task(Kind::CpuStress(stress), "AWSFIS-Run-CPU-Stress")
}

fn kill_process(given: &Parameters<'_>) -> Result<Effect, Error> {
    let process_name = given.text("processName").to_owned();
    let force = given.is_second("signal", ["SIGTERM", "SIGKILL"])?;
    in_task(Kind::KillProcess(KillProcess { process_name, force }), "AWSFIS-Run-Kill-Process")
}

fn blackhole_port(given: &Parameters<'_>) -> Result<Effect, Error> {
    let blackhole = BlackholePort {
        port: given.any_number("port")?,
        udp: given.is_second("protocol", ["tcp", "udp"])?,
        egress: given.is_second("trafficType", ["ingress", "egress"])?,
        excluded: Vec::new(),
    };
    in_task(Kind::BlackholePort(blackhole), "AWSFIS-Run-Network-Blackhole-Port-ECS")
}

fn latency(given: &Parameters<'_>) -> Result<Effect, Error> {
    let latency = Latency {
        delay_ms: given.any_number("delayMilliseconds")?,
        jitter_ms: given.any_number("jitterMilliseconds")?,
        destinations: given.destinations()?,
    };
    in_task(Kind::Latency(latency), "AWSFIS-Run-Network-Latency-ECS")
}

fn packet_loss(given: &Parameters<'_>) -> Result<Effect, Error> {
    let loss = PacketLoss { percent: given.any_number("lossPercent")?, destinations: given.destinations()? };
    in_task(Kind::PacketLoss(loss), "AWSFIS-Run-Network-Packet-Loss-ECS")
}
