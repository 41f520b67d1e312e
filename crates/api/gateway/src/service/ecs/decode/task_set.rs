//! What calls say of task sets.

use barque_model::{Invalid, Share};

use crate::service::ecs::shapes;

/// `scale`. ECS creates a task set without one at 0 %.
pub(in crate::service::ecs) fn scale(given: Option<shapes::Scale>) -> Result<Share, Invalid> {
    percent("Scale value", given.and_then(|scale| scale.value).unwrap_or_default())
}

/// A percentage, to a thousandth. `what` it is of goes into the refusal.
pub(super) fn percent(what: &str, percent: f64) -> Result<Share, Invalid> {
    if !(0.0..=100.0).contains(&percent) {
        return Err(Invalid::parameter(format!("{what} must be between 0 and 100.")));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is within 0 to 100 000")]
    let thousandths = (percent * 1000.0).round() as u32;
    Share::from_thousandths(thousandths)
}
