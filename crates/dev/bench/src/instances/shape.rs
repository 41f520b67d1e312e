//! Fleet shapes to measure. One dimension is scaled at a time.

use crate::options::{BenchOptions, Dimension};

/// The ECS limit on tasks per service.
const TASKS_PER_SERVICE_MAX: u32 = 5_000;

/// The size of a fleet in each dimension.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) instances: u32,
    pub(super) tasks: u32,
    services: u32,
}

impl Shape {
    /// Returns the task count of each service.
    pub(super) fn services(self) -> impl Iterator<Item = u32> {
        shares(self.tasks, self.services)
    }
}

/// Splits `total` into `count` near-equal parts. The first parts get the remainder.
pub(super) fn shares(total: u32, count: u32) -> impl Iterator<Item = u32> {
    (0..count).map(move |number| total / count + u32::from(number < total % count))
}

impl Dimension {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Instances => "instances",
            Self::Tasks => "tasks",
            Self::Services => "services",
        }
    }

    pub(crate) fn sizes(self, options: &BenchOptions) -> Vec<u32> {
        options.sizes(match (self, options.quick) {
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
        Shape { instances, tasks, services: services.max(tasks.div_ceil(TASKS_PER_SERVICE_MAX)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_tasks_within_service_limit() {
        let services = |dimension: Dimension, size| dimension.shape(size).services().collect::<Vec<_>>();
        assert_eq!(services(Dimension::Instances, 300), [600]);
        assert_eq!(services(Dimension::Tasks, 10_001), [3_334, 3_334, 3_333]);
        assert_eq!(services(Dimension::Services, 1), [5_000, 5_000]);
    }
}
