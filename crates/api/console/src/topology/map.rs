//! The map of a large zone: one cell per instance, in blocks that link to their pages.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use askama::Template;
use barque_proto::control::v1::InstanceSummary;

use super::{PAGE_INSTANCES, Scale, status};
use crate::ui::{Html, format};
use crate::url::Url;

const COLUMNS: usize = 5;
/// Distance between cells, in the units of the template's `viewBox`.
const PITCH: usize = 6;
/// CSS classes by reservation, in steps of 25%.
const LEVELS: [&str; 5] = ["level-0", "level-1", "level-2", "level-3", "level-4"];

#[derive(Template)]
#[template(path = "topology/map.html")]
struct Map {
    blocks: Vec<Block>,
}

struct Block {
    url: Url,
    title: String,
    is_current: bool,
    /// One SVG path for all cells of a class, which keeps the document small.
    paths: BTreeMap<&'static str, String>,
}

/// `first_shown` is the position of the first instance on the current page.
pub(super) fn render(url: &Url, scale: Scale, zone: &[&InstanceSummary], first_shown: usize) -> Html {
    let block = |(index, instances): (usize, &[&InstanceSummary])| {
        let mut paths: BTreeMap<_, String> = BTreeMap::new();
        for (position, instance) in instances.iter().enumerate() {
            let (class, shape) = cell(scale, instance);
            let x = position % COLUMNS * PITCH;
            let y = position / COLUMNS * PITCH;
            let _ = write!(paths.entry(class).or_default(), "M{x} {y}{shape}");
        }
        let [first, last] = [instances.first(), instances.last()].map(|end| end.map_or("", |end| &end.name));
        let is_current = index * PAGE_INSTANCES == first_shown;
        Block { url: url.with("page", index + 1), title: format!("{first} to {last}"), is_current, paths }
    };
    Html::render(&Map { blocks: zone.chunks(PAGE_INSTANCES).enumerate().map(block).collect() })
}

/// Returns the class and the relative path of a cell: a cross, a triangle or a square.
fn cell(scale: Scale, instance: &InstanceSummary) -> (&'static str, &'static str) {
    match status(instance) {
        "DISCONNECTED" => ("disconnected", "l5 5m0-5l-5 5"),
        "DRAINING" => ("draining", "m0 5h5l-2.5-5z"),
        _ => {
            let percent = format::percent(scale.of(instance.reserved), scale.of(instance.registered));
            (LEVELS[percent.min(100).div_ceil(25) as usize], "h5v5h-5z")
        }
    }
}
