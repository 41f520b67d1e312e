//! An instance as a bar with one block per task, and the legend of the blocks.

use std::collections::{BTreeMap, HashMap};

use askama::Template;
use barque_proto::control::v1::{InstanceSummary, TaskSummary};

use super::{Scale, status};
use crate::ui::{Badge, Html, format};
use crate::url::Url;

/// Number of `series-N` classes in the stylesheet.
const COLOURS: usize = 12;
const LEGEND_ENTRIES_MAX: usize = 16;
/// The width that one character of a label needs, in percent of a zone's width.
const CHARACTER_PERCENT: f64 = 1.85;
/// A narrower block is hard to see and to select, so its task also has a tile below the bar.
const VISIBLE_PERCENT: f64 = 4.0;

/// What the bars of one page have in common.
pub(super) struct Bars<'a> {
    url: &'a Url,
    scale: Scale,
    /// The amount that the full width represents.
    full_width: u64,
    tasks: HashMap<&'a str, Vec<&'a TaskSummary>>,
    groups: BTreeMap<&'a str, Group>,
}

/// The tasks of one service, or the standalone tasks of one family.
#[derive(Default)]
struct Group {
    colour: usize,
    task_count: usize,
    is_service: bool,
}

#[derive(Template)]
#[template(path = "topology/bar.html")]
struct Bar<'a> {
    instance: &'a InstanceSummary,
    url: Url,
    badge: Html,
    amounts: String,
    width: f64,
    /// The width of the reservation, which is all that is drawn if the tasks are not known.
    reserved_width: f64,
    blocks: Vec<Block<'a>>,
    /// The tasks that reserve little or none of the resource.
    dots: Vec<Block<'a>>,
}

/// A task. Positions are in percent.
#[derive(Clone)]
struct Block<'a> {
    url: Url,
    title: String,
    label: &'a str,
    class: String,
    x: f64,
    width: f64,
}

#[derive(Template)]
#[template(path = "topology/legend.html")]
struct Legend<'a> {
    entries: Vec<(&'a str, usize, Option<Url>)>,
    omitted: usize,
    /// The selected service, and the URL without that selection.
    selection: Option<(&'a str, Url)>,
    has_map: bool,
}

fn group(task: &TaskSummary) -> &str {
    if task.service.is_empty() { &task.family } else { &task.service }
}

impl<'a> Bars<'a> {
    pub(super) fn new(
        url: &'a Url,
        scale: Scale,
        shown: &[&InstanceSummary],
        all: &'a [TaskSummary],
    ) -> Self {
        let mut tasks = HashMap::<_, Vec<_>>::new();
        let mut groups = BTreeMap::<_, Group>::new();
        for task in all {
            tasks.entry(task.instance.as_str()).or_default().push(task);
            let group = groups.entry(group(task)).or_default();
            group.task_count += 1;
            group.is_service |= !task.service.is_empty();
        }
        // A group prefers the colour that its name selects, so colours rarely change as groups come and go.
        let mut is_taken = [false; COLOURS];
        for (name, group) in &mut groups {
            let preferred =
                name.bytes().fold(0, |hash, byte| (hash * 31 + usize::from(byte)) % 65_521) % COLOURS;
            let mut candidates = (0..COLOURS).map(|offset| (preferred + offset) % COLOURS);
            group.colour = candidates.find(|colour| !is_taken[*colour]).unwrap_or(preferred);
            is_taken[group.colour] = true;
        }
        // Stopping tasks can reserve more than the capacity while their replacements start.
        let sizes = shown.iter().flat_map(|instance| [instance.registered, instance.reserved]);
        Self { url, scale, full_width: sizes.map(|size| scale.of(size)).fold(1, u64::max), tasks, groups }
    }

    fn percent(&self, amount: u64) -> f64 {
        (amount as f64 * 10_000.0 / self.full_width as f64).round() / 100.0
    }

    pub(super) fn render(&self, instance: &InstanceSummary) -> Html {
        let mut tasks = self.tasks.get(instance.id.as_str()).cloned().unwrap_or_default();
        tasks.sort_by_key(|task| group(task));
        let mut offset = 0;
        let blocks = tasks.into_iter().map(|task| {
            let block = self.block(task, offset);
            offset += self.scale.of(task.reserved);
            block
        });
        let mut blocks: Vec<_> = blocks.collect();
        let dots = blocks.iter().filter(|block| block.width < VISIBLE_PERCENT).cloned().collect();
        blocks.retain(|block| block.width > 0.0);

        let [reserved, capacity] = [instance.reserved, instance.registered].map(|size| self.scale.of(size));
        Html::render(&Bar {
            instance,
            url: Url::new(["instances", self.url.query.get("cluster"), &instance.id]),
            badge: Some(status(instance)).filter(|status| *status != "ACTIVE").map(Badge::status).into(),
            amounts: format!("{}% of {}", format::percent(reserved, capacity), self.scale.format(capacity)),
            width: self.percent(capacity),
            reserved_width: self.percent(reserved),
            blocks,
            dots,
        })
    }

    fn block(&self, task: &'a TaskSummary, offset: u64) -> Block<'a> {
        let name = group(task);
        let size = self.scale.of(task.reserved);
        let state = match (task.desired_status.as_str(), task.last_status.as_str(), task.health.as_str()) {
            ("STOPPED", ..) => "stopping",
            (_, "RUNNING", "UNHEALTHY") => "unhealthy",
            (_, "RUNNING", _) => "running",
            _ => "starting",
        };
        let selected = self.url.query.get("service");
        let dimmed = if selected.is_empty() || selected == task.service { "" } else { " dimmed" };
        let id = format::short_id(&task.id);
        let width = self.percent(size);
        let characters = ((width / CHARACTER_PERCENT) as usize).saturating_sub(1);
        Block {
            url: Url::new(["tasks", self.url.query.get("cluster"), &task.id]),
            title: format!(
                "{name} · {id}\n{}:{} · {} · {state}",
                task.family,
                task.revision,
                self.scale.format(size)
            ),
            label: if characters < 2 { "" } else { name.get(..characters).unwrap_or(name) },
            class: format!(
                "series-{} {state}{dimmed}",
                self.groups.get(name).map_or(0, |group| group.colour)
            ),
            x: self.percent(offset),
            width,
        }
    }

    pub(super) fn legend(&self, has_map: bool) -> Html {
        let mut groups: Vec<_> = self.groups.iter().collect();
        groups.sort_by_key(|(_, group)| std::cmp::Reverse(group.task_count));
        groups.truncate(LEGEND_ENTRIES_MAX);
        groups.sort_by_key(|(name, _)| **name);
        let url = self.url.with("page", "");
        let selected = self.url.query.get("service");
        let entry = |(name, group): (&&'a str, &Group)| {
            (*name, group.colour, group.is_service.then(|| url.with("service", name)))
        };
        Html::render(&Legend {
            omitted: self.groups.len() - groups.len(),
            entries: groups.into_iter().map(entry).collect(),
            selection: (!selected.is_empty()).then(|| (selected, url.with("service", ""))),
            has_map,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::types::v1::Resources;

    #[test]
    fn instances_and_tasks_share_one_scale() {
        let size = |cpu_units, memory_mib| Some(Resources { cpu_units, memory_mib });
        let small = InstanceSummary { id: "a".into(), registered: size(1024, 2048), ..Default::default() };
        let large = InstanceSummary { id: "b".into(), registered: size(4096, 4096), ..Default::default() };
        let task = |reserved| TaskSummary { instance: "a".into(), reserved, ..Default::default() };
        let url = Url::new(["topology"]);
        let tasks = [task(size(256, 512)), task(size(0, 1024))];
        let render = |scale| Bars::new(&url, scale, &[&small, &large], &tasks).render(&small).to_string();
        let memory = render(Scale::Memory);
        let cpu = render(Scale::Cpu);
        assert!(
            memory.contains(r#"class="capacity" width="50%""#) && memory.contains(r#"x="12.5%" width="25%""#)
        );
        assert!(cpu.contains(r#"x="0%" width="6.25%""#) && cpu.contains("class=\"dots\""), "{cpu}");
    }

    #[test]
    fn small_tasks_also_have_a_tile() {
        let size = |memory_mib| Some(Resources { cpu_units: 0, memory_mib });
        let instance = InstanceSummary { id: "a".into(), registered: size(16_384), ..Default::default() };
        let task = |reserved| TaskSummary { instance: "a".into(), reserved, ..Default::default() };
        let tasks = [task(size(64)), task(size(4096))];

        let url = Url::new(["topology"]);
        let bar = Bars::new(&url, Scale::Memory, &[&instance], &tasks).render(&instance).to_string();
        assert_eq!([bar.matches("class=\"task ").count(), bar.matches("class=\"swatch ").count()], [2, 1]);
    }
}
