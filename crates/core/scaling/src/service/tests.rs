use super::*;
use crate::step::{Step, StepError};
use alloc::string::ToString;
use alloc::vec;

const NOW_MS: u64 = 1_000_000;

fn steady(count: u32) -> Target {
    Target {
        bounds: Bounds { min: 0, max: 100 },
        desired: count,
        running: count,
        is_deploying: false,
        stable_since_ms: Some(0),
        is_scale_in_suspended: false,
        is_scale_out_suspended: false,
        last_change: None,
    }
}

fn policy(rule: Rule, value: Option<f64>) -> Policy {
    let signal = |value| Signal { value, threshold: 50.0, measured_from_ms: NOW_MS - 60_000, is_new: true };
    let signals = value.map(signal).into_iter().collect();
    Policy { rule, scale_out_cooldown_ms: 300_000, scale_in_cooldown_ms: 300_000, signals }
}

fn tracking(target: f64, value: impl Into<Option<f64>>) -> Policy {
    policy(Rule::Tracking { target, can_scale_in: true }, value.into())
}

fn steps(adjustment_type: AdjustmentType, steps: &[(f64, f64, i32)]) -> StepPolicy {
    let bound = |bound: f64| bound.is_finite().then_some(bound);
    let step = |&(lower, upper, adjustment)| Step { lower: bound(lower), upper: bound(upper), adjustment };
    StepPolicy { adjustment_type, steps: steps.iter().map(step).collect(), min_adjustment_magnitude: 0 }
}

fn adding(adjustment: i32) -> Policy {
    policy(
        Rule::Step(steps(AdjustmentType::ChangeInCapacity, &[(0.0, f64::INFINITY, adjustment)])),
        Some(50.0),
    )
}

fn desired(target: Target, policies: &[Policy]) -> Option<u32> {
    decide(&target, policies, NOW_MS).map(|decision| decision.desired)
}

fn changed(direction: Direction, base: u32, ago_ms: u64) -> Option<Change> {
    Some(Change { direction, base, at_ms: NOW_MS - ago_ms })
}

#[test]
fn tracking_rounds_up_in_both_directions() {
    let decision = decide(&steady(4), &[tracking(60.0, 90.0)], NOW_MS).unwrap();
    assert_eq!(decision.arithmetic.to_string(), "ceil(4 * 90 / 60) = 6");
    assert_eq!(desired(steady(2), &[tracking(50.0, 40.0)]), None, "one task would exceed the target");
    assert_eq!(desired(steady(10), &[tracking(50.0, 21.0)]), Some(5));
    assert_eq!(desired(steady(3), &[tracking(0.1, 0.2)]), Some(6), "rounding errors add no task");
    assert_eq!(desired(steady(4), &[tracking(60.0, f64::NAN)]), None);
    assert_eq!(desired(steady(4), &[tracking(60.0, f64::MAX)]), Some(100));
}

#[test]
fn tracking_scales_to_and_from_zero() {
    assert_eq!(desired(steady(1), &[tracking(10.0, 0.0)]), Some(0));
    assert_eq!(desired(steady(0), &[tracking(10.0, 0.0)]), None);
    assert_eq!(desired(steady(0), &[tracking(10.0, 500.0)]), Some(1));
}

/// The example of the Application Auto Scaling User Guide.
#[test]
fn steps_match_aws_example() {
    let min = f64::NEG_INFINITY;
    let max = f64::INFINITY;
    let all = [(min, -20.0, -30), (-20.0, -10.0, -10), (-10.0, 10.0, 0), (10.0, 20.0, 10), (20.0, max, 30)];
    let policy = steps(AdjustmentType::PercentChangeInCapacity, &all);
    assert_eq!(policy.validate(), Ok(()));
    let mut capacity = 10;
    let results = [60.0, 70.0, 40.0, 30.0].map(|value| {
        capacity = policy.propose(capacity, value, 50.0).unwrap().result();
        capacity
    });
    assert_eq!(results, [11, 14, 13, 10]);
    let formula = policy.propose(10, 60.0, 50.0).unwrap().to_string();
    assert_eq!(formula, "60 - 50 = 10 is in the step from 10 to 20, so 10 + 10% = 11");
    assert_eq!(AdjustmentType::PercentChangeInCapacity.apply(4, 25, 2), 6);
}

#[test]
fn invalid_steps_are_rejected() {
    let min = f64::NEG_INFINITY;
    let max = f64::INFINITY;
    let cases: [(&[_], _); 8] = [
        (&[], StepError::Empty),
        (&[(min, max, 1)], StepError::Unbounded),
        (&[(5.0, 5.0, 1)], StepError::Inverted),
        (&[(0.0, 10.0, 1), (5.0, max, 2)], StepError::Overlap),
        (&[(0.0, 10.0, 1), (15.0, max, 2)], StepError::Gap),
        (&[(-5.0, 0.0, 1)], StepError::NoLowestStep),
        (&[(0.0, 5.0, 1)], StepError::NoHighestStep),
        (&[(0.0, max, -1)], StepError::NegativeCapacity),
    ];
    for (list, error) in cases {
        assert_eq!(steps(AdjustmentType::ExactCapacity, list).validate(), Err(error));
    }
}

#[test]
fn base_is_the_running_count_and_the_largest_result_wins() {
    assert_eq!(desired(steady(4), &[tracking(60.0, 90.0), adding(3), adding(1)]), Some(7));
    assert_eq!(desired(Target { running: 4, ..steady(10) }, &[adding(3)]), None);
    assert_eq!(desired(Target { running: 9, ..steady(10) }, &[adding(3)]), Some(12));
}

#[test]
fn scale_in_needs_every_tracking_policy() {
    let low = tracking(50.0, 10.0);
    assert_eq!(desired(steady(10), &[low.clone(), tracking(50.0, None)]), None, "one has no data");
    assert_eq!(desired(steady(10), &[low.clone(), tracking(50.0, 30.0)]), Some(6));
    let out_only = policy(Rule::Tracking { target: 50.0, can_scale_in: false }, None);
    assert_eq!(desired(steady(10), &[low.clone(), out_only]), Some(2));
    let mut consumed = adding(1);
    consumed.signals[0].is_new = false;
    assert_eq!(desired(steady(10), &[low, consumed]), None, "another alarm still asks for more tasks");
}

#[test]
fn deployment_blocks_only_scale_in() {
    let rollout = Target { running: 8, is_deploying: true, stable_since_ms: None, ..steady(4) };
    assert_eq!(desired(rollout, &[tracking(60.0, 20.0)]), None);
    assert_eq!(desired(rollout, &[adding(-5)]), None);
    assert_eq!(desired(rollout, &[adding(1)]), Some(5));
    let finished = Target { stable_since_ms: Some(NOW_MS - 10_000), ..steady(4) };
    assert_eq!(desired(finished, &[tracking(60.0, 30.0)]), None, "the value was measured with 8 tasks");
}

#[test]
fn cooldowns() {
    let after_out = |ago_ms| Target { last_change: changed(Direction::Out, 10, ago_ms), ..steady(12) };
    assert_eq!(desired(after_out(100_000), &[adding(2)]), None);
    assert_eq!(desired(after_out(100_000), &[adding(3)]), Some(13));
    assert_eq!(desired(after_out(300_000), &[adding(2)]), Some(14));
    assert_eq!(desired(after_out(100_000), &[adding(-1)]), Some(11));
    let after_in = |ago_ms| Target { last_change: changed(Direction::In, 13, ago_ms), ..steady(12) };
    assert_eq!(desired(after_in(100_000), &[adding(-1)]), None);
    assert_eq!(desired(after_in(300_000), &[adding(-1)]), Some(11));
    assert_eq!(desired(after_in(100_000), &[adding(1)]), Some(13));
}

#[test]
fn outdated_value_is_not_applied_to_new_tasks() {
    let policies = vec![Policy { scale_out_cooldown_ms: 0, ..tracking(60.0, 90.0) }];
    let after = |ago_ms, stable_since_ms| Target {
        last_change: changed(Direction::Out, 4, ago_ms),
        stable_since_ms,
        ..steady(6)
    };
    assert_eq!(desired(after(60_000, Some(NOW_MS - 30_000)), &policies), None);
    assert_eq!(desired(after(120_000, Some(NOW_MS - 90_000)), &policies), Some(9));
    assert_eq!(
        desired(after(SETTLING_MS_MAX, None), &policies),
        Some(9),
        "tasks that keep failing do not block it"
    );
}

#[test]
fn count_outside_the_bounds_moves_only_towards_them() {
    let with = |count| Target { bounds: Bounds { min: 2, max: 5 }, ..steady(count) };
    assert_eq!([adding(1), adding(-1)].map(|policy| desired(with(9), &[policy])), [None, Some(5)]);
    assert_eq!([adding(1), adding(-1)].map(|policy| desired(with(0), &[policy])), [Some(2), None]);
    assert_eq!(with(0).bounds.overwritten(Some(7), None), Bounds { min: 7, max: 7 });
    assert_eq!(with(0).bounds.overwritten(None, Some(1)), Bounds { min: 1, max: 1 });
}
