use super::*;

const STEP_MS: u64 = 10_000;
const UPGRADE: Operation = Operation::Upgrade { force: false };

/// A group whose plans take effect by the next step.
struct World {
    goal: Goal,
    nodes: Vec<Node>,
    now: Timestamp,
    added: usize,
    /// The number of tasks for which the instances have room.
    capacity: usize,
    has_protected_pods: bool,
    available_min: usize,
    count_max: usize,
}

impl World {
    fn new(desired: usize) -> Self {
        let goal = Goal {
            operation: Operation::Create,
            desired,
            max_unavailable: 1,
            surges: true,
            progressed_at: Timestamp(0),
        };
        let mut world = Self {
            goal,
            nodes: Vec::new(),
            now: Timestamp(0),
            added: 0,
            capacity: usize::MAX,
            has_protected_pods: false,
            available_min: 0,
            count_max: 0,
        };
        assert_eq!(world.run(Operation::Create), Outcome::Converged);
        world
    }

    fn outdated(desired: usize) -> Self {
        let mut world = Self::new(desired);
        world.nodes.iter_mut().for_each(|node| node.is_outdated = true);
        world
    }

    fn step(&mut self) -> Outcome {
        let plan = plan(&self.goal, &self.nodes, self.now);
        self.nodes.retain(|node| !plan.remove.contains(&node.name));
        if !plan.remove.is_empty() || !plan.restart.is_empty() {
            self.goal.progressed_at = self.now;
        }
        let available =
            self.nodes.iter().filter(|node| node.is_ready && !plan.drain.contains(&node.name)).count();
        self.available_min = self.available_min.min(available);

        let mut room = self.capacity - self.nodes.iter().filter(|node| node.has_task).count();
        for node in &mut self.nodes {
            let started_at = node.drain.map_or(self.now, |drain| drain.started_at);
            let drain = Drain { started_at, is_complete: !self.has_protected_pods };
            node.drain = plan.drain.contains(&node.name).then_some(drain);

            node.has_task &= !plan.restart.contains(&node.name);
            node.is_outdated &= node.has_task;
            node.is_ready = node.has_task && node.host.is_connected();
            if plan.start.contains(&node.name) && room > 0 {
                node.has_task = true;
                room -= 1;
            }
        }

        for position in self.added..self.added + plan.add {
            let zone = (position % 3).to_string();
            self.nodes.push(Node { name: position.to_string(), position, zone, ..Node::default() });
        }
        self.added += plan.add;
        self.count_max = self.count_max.max(self.nodes.len());
        self.now = self.now.plus_ms(STEP_MS);
        plan.outcome
    }

    /// Lets ten minutes pass without a request, and returns the names of the nodes.
    fn settle(&mut self) -> String {
        self.goal.operation = Operation::None;
        for _ in 0..60 {
            self.step();
        }
        self.names()
    }

    fn names(&self) -> String {
        self.nodes.iter().map(|node| node.name.as_str()).collect()
    }

    /// Steps until the operation ends, for at most an hour.
    fn run(&mut self, operation: Operation) -> Outcome {
        (self.goal.operation, self.goal.progressed_at, self.available_min) =
            (operation, self.now, usize::MAX);
        let mut outcomes = (0..360).map(|_| self.step());
        outcomes
            .find(|outcome| !matches!(outcome, Outcome::Replacing | Outcome::Starting))
            .unwrap_or_default()
    }
}

#[test]
fn upgrade_respects_max_unavailable_and_keeps_the_nodes() {
    for (surges, max_unavailable, available_min, count_max) in
        [(true, 1, 5, 6), (true, 2, 5, 7), (false, 1, 4, 5), (false, 2, 3, 5), (false, 9, 0, 5)]
    {
        let mut world = World::outdated(5);
        world.goal = Goal { surges, max_unavailable, ..world.goal };
        assert_eq!(world.run(UPGRADE), Outcome::Converged);
        assert_eq!((world.available_min, world.count_max), (available_min, count_max));
        assert!(world.names() == "01234" && world.nodes.iter().all(|node| !node.is_outdated));
    }
}

#[test]
fn blocked_upgrade_fails_and_keeps_its_nodes_unless_forced() {
    let mut world = World::outdated(2);
    world.has_protected_pods = true;
    assert_eq!(world.run(UPGRADE), Outcome::EvictionTimeout("0".into()));
    assert!(world.now.0 > UPDATE_TIMEOUT_MS && world.nodes.iter().all(|node| node.drain.is_none()));
    assert_eq!(world.run(Operation::None), Outcome::Replacing);
    assert_eq!(world.nodes.len(), 3, "the extra node stays while its pods are protected");
    assert_eq!(world.run(Operation::Upgrade { force: true }), Outcome::Converged);
}

#[test]
fn upgrade_without_room_drains_nothing() {
    let mut world = World::outdated(2);
    world.capacity = 2;
    assert_eq!((world.run(UPGRADE), world.available_min), (Outcome::LaunchTimeout, 2));
    world.goal.surges = false;
    assert_eq!(world.run(UPGRADE), Outcome::Converged);
}

#[test]
fn scale_in_drains_first_and_keeps_the_zones() {
    let mut world = World::new(6);
    (world.goal.desired, world.goal.operation, world.has_protected_pods) = (3, Operation::Configure, true);
    let first = plan(&world.goal, &world.nodes, world.now);
    assert_eq!((first.drain.len(), first.remove.len()), (3, 0));
    assert_eq!(world.run(Operation::Configure), Outcome::Converged);
    assert!(world.now.0 > UPDATE_TIMEOUT_MS);
    assert_eq!(BTreeSet::from_iter(world.nodes.iter().map(|node| &node.zone)).len(), 3);
    world.goal.desired = 0;
    assert_eq!((world.run(Operation::Delete), world.nodes.len()), (Outcome::Converged, 0));
}

#[test]
fn node_of_a_draining_instance_is_replaced_first() {
    let mut world = World::new(2);
    (world.nodes[0].host, world.available_min) = (Host::Draining, usize::MAX);

    assert_eq!((world.settle().as_str(), world.available_min), ("12", 2));
}

#[test]
fn node_without_an_object_is_restarted() {
    let mut world = World::new(1);
    let since = world.now;
    world.goal.operation = Operation::None;
    (world.nodes[0].is_ready, world.nodes[0].unregistered_since) = (false, Some(since));

    let restarts = |elapsed_ms| plan(&world.goal, &world.nodes, since.plus_ms(elapsed_ms)).restart.len();
    assert_eq!([REGISTER_TIMEOUT_MS - 1, REGISTER_TIMEOUT_MS].map(restarts), [0, 1]);
}

#[test]
fn lost_node_has_a_substitute_until_it_returns() {
    let mut world = World::new(2);
    world.nodes[0].host = Host::Disconnected(world.now);
    let later = world.now.plus_ms(LOST_AFTER_MS);
    assert_eq!(plan(&world.goal, &world.nodes, later).add, 0, "its kubelet still reports");
    assert_eq!(world.settle(), "012");

    (world.nodes[0].host, world.nodes[0].has_task, world.available_min) = (Host::Active, false, usize::MAX);
    assert_eq!((world.settle().as_str(), world.available_min), ("01", 2));

    world.nodes[0].host = Host::Deregistered;
    assert_eq!(world.settle(), "13");
}

#[test]
fn node_with_volumes_leaves_only_an_empty_group() {
    let mut world = World::new(3);
    world.nodes[1].has_volumes = true;
    world.nodes[2].has_volumes = true;

    world.goal.desired = 1;
    assert_eq!((world.run(Operation::Configure), world.names().as_str()), (Outcome::Converged, "12"));
    assert_eq!(plan(&world.goal, &world.nodes, world.now).retained, 1);

    world.nodes[0].host = Host::Draining;
    world.nodes[1].host = Host::Deregistered;
    assert_eq!(world.settle(), "12");

    world.goal.desired = 0;
    assert_eq!((world.run(Operation::Configure), world.nodes.len()), (Outcome::Converged, 0));
}

#[test]
fn node_that_cannot_start_at_its_home_has_a_substitute_and_keeps_trying() {
    let mut world = World::new(2);
    world.goal.operation = Operation::None;
    world.nodes[0] = Node { has_task: false, is_ready: false, is_stranded: true, ..world.nodes[0].clone() };

    let plan = plan(&world.goal, &world.nodes, world.now);
    assert_eq!((plan.add, plan.start.len(), plan.remove.len()), (1, 1, 0));
}

#[test]
fn upgrade_keeps_the_task_of_a_node_that_could_not_start_again() {
    let mut world = World::outdated(2);
    world.nodes[0] = Node { host: Host::Draining, has_volumes: true, ..world.nodes[0].clone() };

    assert_eq!(world.run(UPGRADE), Outcome::LaunchTimeout);
    assert!(world.nodes[0].is_outdated && world.nodes[0].is_ready);
}
