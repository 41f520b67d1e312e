//! Turns events into deliveries. Planning may write to the blob store, so it precedes the transaction.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use barque_context::{Consistency, MasterContext};
use barque_outbox::{Authority, INLINE_BYTES_MAX, Payload, admit};
use barque_service_kit::control::{ProviderError, contain, contain_row};
use barque_service_kit::{Resource, StoreError, Transaction, read};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::pattern::{Pattern, PatternError};
use crate::report::{Outcome, Reporter};
use crate::resource::{LISTENS_INDEX, activation};
use crate::stored::{Rule, Target};
use crate::target::definition::{Definition, TargetKind};
use crate::transformer::Path;
use crate::{call, dead_letter, rule, target};

/// A batch takes no further event beyond this size. With [`EVENT_BYTES_MAX`], it fits in a log entry.
const BATCH_BYTES: usize = 256 << 10;
/// Maximum size of the deliveries of one event.
const EVENT_BYTES_MAX: usize = 640 << 10;
/// Maximum number of distinct inputs of one event in the blob store.
const EVENT_BLOBS_MAX: usize = 16;
/// Upper bound of a delivery's size in a log entry, apart from its ARNs, parameters and payload.
const DELIVERY_OVERHEAD_BYTES: usize = 1024;
const CACHED_PATTERNS_MAX: usize = 2048;

const QUEUE_FULL: &str = "The event was dropped, because the target's queue is full.";
const NO_ROOM: &str = "The target's queue had no room for the event.";

/// Parsed patterns by their text.
#[derive(Default)]
struct Patterns(Mutex<HashMap<String, Arc<Pattern>>>);

impl Patterns {
    fn matches(&self, text: &str, event: &Value) -> Result<bool, ProviderError> {
        Ok(contain(|| self.get(text)?.matches(event))??)
    }

    fn get(&self, text: &str) -> Result<Arc<Pattern>, PatternError> {
        let mut patterns = self.0.lock();
        if let Some(pattern) = patterns.get(text) {
            return Ok(Arc::clone(pattern));
        }
        if patterns.len() >= CACHED_PATTERNS_MAX {
            patterns.clear();
        }
        let pattern = Arc::new(Pattern::parse(text)?);
        patterns.insert(text.to_owned(), Arc::clone(&pattern));
        Ok(pattern)
    }
}

/// The deliveries of one transaction.
pub(crate) struct Batch<'a> {
    master: &'a MasterContext,
    /// Each delivery with the number of its event.
    deliveries: Vec<(barque_outbox::Target<'static>, Payload, usize)>,
    /// Number of calls of [`Batch::add_event`], and so the number of the current event.
    event_count: usize,
    /// The numbers of the events for which some target had no room.
    refused: BTreeSet<usize>,
    /// The IDs of the rules that were triggered.
    triggered: Vec<String>,
    size_bytes: usize,
    /// `size_bytes` before the current event.
    event_start_bytes: usize,
    /// The large inputs of the current event.
    blobs: HashMap<String, Payload>,
}

impl<'a> Batch<'a> {
    pub(crate) fn new(master: &'a MasterContext) -> Self {
        let (deliveries, triggered, blobs) = Default::default();
        Self {
            master,
            deliveries,
            triggered,
            event_count: 0,
            refused: BTreeSet::new(),
            size_bytes: 0,
            event_start_bytes: 0,
            blobs,
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.deliveries.is_empty()
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.size_bytes >= BATCH_BYTES
    }

    /// Adds the deliveries of an event to the targets of all rules of `bus` that match it.
    pub(crate) async fn add_event(&mut self, bus: &str, event: &Value) -> Result<(), StoreError> {
        (self.event_start_bytes, self.blobs) = (self.size_bytes, HashMap::new());
        self.event_count += 1;

        // The loop `event-rules` reports the rules and targets that cannot be decoded.
        let rules: Vec<_> = read(self.master, Consistency::Stale, |view| {
            Ok::<_, StoreError>(view.find::<Rule>(LISTENS_INDEX, bus, None).flatten().collect())
        })
        .await?;
        let patterns = self.master.local::<Patterns>();
        for rule in rules {
            match patterns.matches(&rule.event_pattern, event) {
                Ok(true) => self.add_rule(&rule.id(), event).await?,
                Ok(false) => {}
                Err(error) => {
                    for target in self.targets(&rule.id()).await? {
                        self.drop_event(&Target::key(&target.id()).to_string(), &error.to_string());
                    }
                }
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    /// Adds the deliveries of an event to the targets of one rule.
    pub(crate) async fn add_rule(&mut self, rule_id: &str, event: &Value) -> Result<(), StoreError> {
        self.triggered.push(rule_id.to_owned());
        for stored in self.targets(rule_id).await? {
            let key = Target::key(&stored.id());
            let added = contain_row(key.clone(), self.add_target(rule_id, &stored, event)).await;
            if added.transpose()?.is_none() {
                self.drop_event(&key.to_string(), "The event was dropped because of an internal error.");
            }
        }
        Ok(())
    }

    async fn add_target(&mut self, rule_id: &str, stored: &Target, event: &Value) -> Result<(), StoreError> {
        let scope = self.master.scope();
        let now_ms = self.master.replica().now().0;
        let queue = Target::key(&stored.id()).to_string();
        let definition = Definition::parse(&stored.definition);
        let source_arn = rule::arn(scope, rule_id);
        let arn = definition.text("Arn");
        let input = match definition.input(event, &source_arn, now_ms) {
            Ok(input) => input,
            Err(error) => {
                self.drop_event(&queue, &error.to_string());
                return Ok(());
            }
        };
        let whole_event = || event.to_string();
        let (parameters, input) = match TargetKind::of(scope, arn) {
            Some(TargetKind::Cluster) => {
                let started_by = format!("events-rule/{}", rule_id.rsplit('/').next().unwrap_or_default());
                let mut request = target::ecs::request(&definition, &started_by);
                if input.is_none() && definition.dead_letter_arn().is_some() {
                    request[call::PAYLOAD_IS_EVENT] = true.into();
                    (request, whole_event())
                } else {
                    (request, input.unwrap_or_default())
                }
            }
            Some(TargetKind::LogGroup(_)) => log_event(input, event, now_ms),
            _ => (fill_paths(&definition.0["HttpParameters"], event), input.unwrap_or_else(whole_event)),
        };
        let dead_letters = dead_letter::target(&definition, &source_arn, NO_ROOM, 0);
        let authority = match definition.text("RoleArn") {
            "" => Authority::Service { name: rule::SERVICE, source_arn },
            role => Authority::Role { service: rule::SERVICE, role_arn: role.to_owned(), source_arn },
        };
        let arn = arn.to_owned();
        let retry = definition.retry();
        let parameters = parameters.to_string();
        let count = self.deliveries.len();
        self.add(barque_outbox::Target { arn, queue, authority, retry, parameters, delay_ms: 0 }, input)
            .await?;

        match dead_letters.filter(|_| self.deliveries.len() == count) {
            Some(topic) => self.add(topic, whole_event()).await,
            None => Ok(()),
        }
    }

    /// Adds one delivery, or reports why it is dropped.
    pub(crate) async fn add(
        &mut self,
        target: barque_outbox::Target<'static>,
        input: String,
    ) -> Result<(), StoreError> {
        if !admit(self.master, &target.queue, input.len()).await? {
            self.refused.insert(self.event_count);
            self.drop_event(&target.queue, QUEUE_FULL);
            return Ok(());
        }
        let is_inline = input.len() <= INLINE_BYTES_MAX;
        let role_bytes =
            if let Authority::Role { role_arn, .. } = &target.authority { role_arn.len() } else { 0 };
        let fixed_bytes = DELIVERY_OVERHEAD_BYTES + role_bytes + target.arn.len() + 2 * target.queue.len();
        let size_bytes =
            self.size_bytes + fixed_bytes + target.parameters.len() + usize::from(is_inline) * input.len();
        let needs_blob = !is_inline && !self.blobs.contains_key(&input);
        if size_bytes - self.event_start_bytes > EVENT_BYTES_MAX
            || target.parameters.len() > 4 * INLINE_BYTES_MAX
            || needs_blob && self.blobs.len() == EVENT_BLOBS_MAX
        {
            self.drop_event(
                &target.queue,
                "The event was dropped, because its inputs for all targets are too large.",
            );
            return Ok(());
        }
        let payload = match self.blobs.get(&input) {
            Some(shared) => shared.clone(),
            None => match Payload::store(self.master, input.as_bytes()).await {
                Ok(payload) => payload,
                // An unusable blob store must not hold up the events that follow.
                Err(error) if self.master.replica().is_applying() => {
                    self.refused.insert(self.event_count);
                    self.drop_event(&target.queue, &format!("The event was dropped. {error}"));
                    return Ok(());
                }
                Err(error) => return Err(error),
            },
        };
        if needs_blob {
            self.blobs.insert(input, payload.clone());
        }
        self.size_bytes = size_bytes;
        self.deliveries.push((target, payload, self.event_count));
        Ok(())
    }

    /// Lets the runs of tasks wait for at most `age_ms_max`.
    pub(crate) fn limit_task_runs(&mut self, age_ms_max: u64) {
        for (target, ..) in &mut self.deliveries {
            if TargetKind::of(self.master.scope(), &target.arn) == Some(TargetKind::Cluster) {
                target.retry.age_ms_max = target.retry.age_ms_max.min(age_ms_max);
            }
        }
    }

    /// Writes the deliveries, and returns the queue and the event number of those that found their queue full.
    pub(crate) fn write(&self, tx: &mut Transaction<'_>) -> Result<Vec<(&str, usize)>, StoreError> {
        let mut full = Vec::new();
        for (target, payload, event) in &self.deliveries {
            let owner = activation(tx, &target.queue, &target.arn)?;
            let generation = owner.map_or(0, |owner| owner.generation);
            if !barque_outbox::deliver_in_generation(tx, target, payload, generation)? {
                full.push((target.queue.as_str(), *event));
            }
        }
        Ok(full)
    }

    /// Reports the outcome once the transaction has committed.
    pub(crate) fn report(&self, full: &[(&str, usize)]) {
        self.triggered.iter().for_each(|rule_id| Reporter::count_trigger(self.master, rule_id));
        full.iter().for_each(|(queue, _)| self.drop_event(queue, QUEUE_FULL));
    }

    /// Returns for each event, in order, whether some target had no room for it.
    pub(crate) fn refusals(&self, full: &[(&str, usize)]) -> Vec<bool> {
        let is_refused =
            |number| self.refused.contains(&number) || full.iter().any(|(_, event)| *event == number);
        (1..=self.event_count).map(is_refused).collect()
    }

    fn drop_event(&self, queue: &str, cause: &str) {
        Reporter::record(self.master, queue, Outcome::Failed(cause));
    }

    async fn targets(&self, rule_id: &str) -> Result<Vec<Target>, StoreError> {
        read(self.master, Consistency::Stale, |view| {
            let targets = view.list::<Target>(&format!("{rule_id}/"), None);
            Ok(targets.flatten().map(|target| target.value).collect())
        })
        .await
    }
}

/// Returns the timestamp, as parameters, and the message of the log event for an input.
fn log_event(input: Option<String>, event: &Value, now_ms: u64) -> (Value, String) {
    let input: Value = input.and_then(|input| serde_json::from_str(&input).ok()).unwrap_or_default();
    let time = input.get("timestamp").unwrap_or(&event["time"]);
    let message = input.get("message").unwrap_or(event);
    let parse = |text: &str| text.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok();
    let time_ms = time.as_u64().or_else(|| parse(time.as_str()?)).unwrap_or(now_ms);
    (json!({"timestamp": time_ms}), to_text(message))
}

/// Replaces the strings that are JSON paths with the event's values.
fn fill_paths(parameters: &Value, event: &Value) -> Value {
    match parameters {
        Value::Object(members) => {
            members.iter().map(|(name, value)| (name.clone(), fill_paths(value, event))).collect()
        }
        Value::Array(items) => items.iter().map(|item| fill_paths(item, event)).collect(),
        Value::String(text) => Path::parse(text).ok().filter(|_| text.starts_with("$.")).map_or_else(
            || parameters.clone(),
            |path| {
                path.select(event)
                    .as_ref()
                    .map(to_text)
                    .unwrap_or_default()
                    .chars()
                    .take(2048)
                    .collect::<String>()
                    .into()
            },
        ),
        Value::Null | Value::Bool(_) | Value::Number(_) => parameters.clone(),
    }
}

fn to_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
