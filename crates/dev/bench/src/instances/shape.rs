//! Which fleets are measured: one thing grows, and the others stay as they are.

use crate::options::{Growing, Wanted};

/// What ECS lets one service have.
const TASKS_OF_SERVICE_MAX: u32 = 5_000;

/// How much of everything a fleet has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) instances: u32,
    pub(super) tasks: u32,
    services: u32,
}

impl Shape {
    /// How many tasks each service has.
    pub(super) fn services(self) -> impl Iterator<Item = u32> {
        shares(self.tasks, self.services)
    }
}

/// Divides something. Of what is left over, the first ones have one more.
pub(super) fn shares(total: u32, count: u32) -> impl Iterator<Item = u32> {
    (0..count).map(move |number| total / count + u32::from(number < total % count))
}

impl Growing {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Instances => "instances",
            Self::Tasks => "tasks",
            Self::Services => "services",
        }
    }

    pub(crate) fn sizes(self, wanted: &Wanted) -> Vec<u32> {
        wanted.sizes(match (self, wanted.quick) {
            (Self::Instances, true) => &[300, 1_000],
            (Self::Instances, false) => &[1_000, 5_000, 10_000],
            (Self::Tasks, true) => &[10_000],
            (Self::Tasks, false) => &[10_000, 30_000, 100_000],
            (Self::Services, true) => &[100],
            (Self::Services, false) => &[10, 100, 1_000],
        })
    }

    pub(super) fn shape(self, size: u32) -> Shape {
        let (instances, tasks, services) = match self {
            Self::Instances => (size, size.saturating_mul(2), 1),
            Self::Tasks => (5_000, size, 1),
            Self::Services => (1_000, 10_000, size),
        };
        Shape { instances, tasks, services: services.max(tasks.div_ceil(TASKS_OF_SERVICE_MAX)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_tasks_are_in_services_that_ecs_allows() {
        let services = |growing: Growing, size| growing.shape(size).services().collect::<Vec<_>>();
        assert_eq!(services(Growing::Instances, 300), [600]);
        assert_eq!(services(Growing::Tasks, 10_001), [3_334, 3_334, 3_333]);
        assert_eq!(services(Growing::Services, 1), [5_000, 5_000]);
    }
}
