use super::*;

const STEP_MS: u64 = 10_000;
const UPGRADE: Operation = Operation::Upgrade { force: false };

/// A group whose plans take effect by the next step.
struct World {
    goal: Goal,
    nodes: Vec<Node>,
    now: Timestamp,
    launched: usize,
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
            launched: 0,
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
        self.nodes.retain(|node| !plan.stop.contains(&node.id));
        if !plan.stop.is_empty() {
            self.goal.progressed_at = self.now;
        }
        let available =
            self.nodes.iter().filter(|node| node.is_ready && !plan.drain.contains(&node.id)).count();
        self.available_min = self.available_min.min(available);
        for node in &mut self.nodes {
            let started_at = node.drain.map_or(self.now, |drain| drain.started_at);
            let drain = Drain { started_at, is_complete: !self.has_protected_pods };
            node.drain = plan.drain.contains(&node.id).then_some(drain);
            node.is_ready = !matches!(node.host, Host::Disconnected(_));
        }
        for _ in 0..plan.launch.min(self.capacity - self.nodes.len()) {
            self.launched += 1;
            self.nodes.push(Node {
                id: format!("{:032x}", self.launched).parse().unwrap(),
                zone: (self.launched % 3).to_string(),
                host: Host::Active,
                created_at: self.now,
                is_ready: false,
                unregistered_since: None,
                is_outdated: false,
                drain: None,
            });
        }
        self.count_max = self.count_max.max(self.nodes.len());
        self.now = self.now.plus_ms(STEP_MS);
        plan.outcome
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
fn upgrade_respects_max_unavailable() {
    for (surges, max_unavailable, available_min, count_max) in
        [(true, 1, 5, 6), (true, 2, 5, 7), (false, 1, 4, 5), (false, 2, 3, 5), (false, 9, 0, 5)]
    {
        let mut world = World::outdated(5);
        world.goal = Goal { surges, max_unavailable, ..world.goal };
        assert_eq!(world.run(UPGRADE), Outcome::Converged);
        assert_eq!((world.available_min, world.count_max, world.launched), (available_min, count_max, 10));
        assert!(world.nodes.len() == 5 && world.nodes.iter().all(|node| !node.is_outdated));
    }
}

#[test]
fn blocked_upgrade_fails_and_keeps_its_nodes_unless_forced() {
    let mut world = World::outdated(2);
    world.has_protected_pods = true;
    assert_eq!(world.run(UPGRADE), Outcome::EvictionTimeout(world.nodes[0].id));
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
    (world.goal.desired, world.has_protected_pods) = (3, true);
    let first = plan(&world.goal, &world.nodes, world.now);
    assert_eq!((first.drain.len(), first.stop.len()), (3, 0));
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
    for _ in 0..6 {
        world.step();
    }
    assert_eq!((world.available_min, world.nodes.len()), (2, 2));
    assert!(world.nodes.iter().all(|node| node.host == Host::Active));
}

#[test]
fn node_without_an_object_is_replaced() {
    let mut world = World::new(1);
    let since = world.now;
    world.goal.operation = Operation::None;
    (world.nodes[0].is_ready, world.nodes[0].unregistered_since) = (false, Some(since));
    let actions = |elapsed_ms| {
        let plan = plan(&world.goal, &world.nodes, since.plus_ms(elapsed_ms));
        (plan.launch, plan.stop.len())
    };
    assert_eq!([REGISTER_TIMEOUT_MS - 1, REGISTER_TIMEOUT_MS].map(actions), [(0, 0), (1, 1)]);
}

#[test]
fn lost_node_is_replaced_long_before_it_is_stopped() {
    let mut world = World::new(1);
    let since = world.now;
    world.nodes[0].host = Host::Disconnected(since);
    let later = since.plus_ms(STOP_LOST_AFTER_MS);
    assert_eq!(
        plan(&world.goal, &world.nodes, later).outcome,
        Outcome::Converged,
        "its kubelet still reports"
    );
    world.nodes[0].is_ready = false;
    let actions = |now| {
        let plan = plan(&world.goal, &world.nodes, now);
        (plan.launch, plan.stop.len())
    };
    assert_eq!([since, since.plus_ms(REPLACE_LOST_AFTER_MS), later].map(actions), [(0, 0), (1, 0), (1, 1)]);
}
