//! Decodes task set parameters.

use barque_model::{Invalid, Share};

use crate::shapes;

/// Decodes `scale`, which defaults to 0% as in ECS.
pub(crate) fn scale(input: Option<shapes::Scale>) -> Result<Share, Invalid> {
    percent("Scale value", input.and_then(|scale| scale.value).unwrap_or_default())
}

/// Decodes a percentage with at most three decimal places. `label` names the value in the error message.
pub(super) fn percent(label: &str, percent: f64) -> Result<Share, Invalid> {
    if !(0.0..=100.0).contains(&percent) {
        return Err(Invalid::parameter(format!("{label} must be between 0 and 100.")));
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is between 0 and 100,000"
    )]
    let thousandths = (percent * 1000.0).round() as u32;
    if (f64::from(thousandths) / 1000.0 - percent).abs() > 1e-9 {
        return Err(Invalid::parameter(format!(
            "{label} must have at most three decimal places: {percent}."
        )));
    }
    Share::from_thousandths(thousandths)
}
