//! Limits on command size in bytes.

use crate::world::world;
use barque_model::{PropagateTags, ServiceSettingsChange, Tag, TaggedResource};
use barque_state::Command;
use barque_state::command::{ChangeTags, ServiceChanges};

#[test]
fn start_commands_with_largest_tags_fit_in_log_entry() {
    let mut world = world(&["a", "b", "c", "d"], 0);
    let small = world.builder.definition("web", 1, 6, &[]);
    let set =
        (0..50).map(|number| Tag { key: format!("{number:k<127}{}", number % 10), value: "v".repeat(256) });
    let resource = TaggedResource::Service(world.key.clone());
    world.builder.accept(Command::ChangeTags(ChangeTags { resource, set: set.collect(), removed: vec![] }));
    let settings =
        ServiceSettingsChange { propagate_tags: Some(PropagateTags::Service), ..Default::default() };
    world.update(ServiceChanges { settings, ..Default::default() }).deploy(&small).scale(300);
    let mut plans = 0;
    while world.tasks().len() < 300 {
        plans += 1;
        for command in
            barque_reconcile::plan(world.builder.state(), &world.key, world.builder.now(), plans).commands
        {
            if let Command::StartTasks(start) = &command {
                let tags = start.tasks.iter().flat_map(|task| &task.tags);
                assert!(tags.map(|tag| tag.key.len() + tag.value.len()).sum::<usize>() < 512 << 10);
            }
            world.builder.accept(command);
        }
    }
    assert_eq!(plans, 2, "the starts should be split so that other services are planned in between");
}
