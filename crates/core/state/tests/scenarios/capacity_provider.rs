//! Scenarios for deleted capacity providers.

use barque_model::CapacityProviderName;
use barque_model::capacity_provider::ProviderSettings;
use barque_state::builder::Builder;
use barque_state::command::{CreateCapacityProvider, DeleteCapacityProvider};
use barque_state::{Command, State};

fn create_and_delete(world: &mut Builder, number: u32) -> CapacityProviderName {
    let name = CapacityProviderName::new(&format!("spare-{number}")).unwrap();
    world.accept(Command::CreateCapacityProvider(CreateCapacityProvider {
        name: name.clone(),
        group: "workers".into(),
        settings: ProviderSettings::default(),
        tags: Vec::new(),
    }));
    world.accept(Command::DeleteCapacityProvider(DeleteCapacityProvider { name: name.clone() }));
    name
}

#[test]
fn deleted_providers_are_retained_up_to_a_limit() {
    let mut world = Builder::new("default");

    let names: Vec<_> = (1..=101).map(|number| create_and_delete(&mut world, number)).collect();
    let restored = State::from_parts(world.state().to_parts());
    let retained = names.iter().filter(|name| restored.deleted_capacity_provider(name).is_some());
    assert!(retained.eq(&names[1..]));
}

#[test]
fn version_continues_when_a_provider_is_created_again() {
    let mut world = Builder::new("default");

    let versions = [1, 2].map(|_| {
        let name = create_and_delete(&mut world, 1);
        world.state().deleted_capacity_provider(&name).unwrap().version
    });
    assert!(versions[0] < versions[1], "{versions:?}");
}
