//! Decodes launch parameters.

use barque_model::{Invalid, LaunchType, PropagateTags, limits};

/// Decodes `launchType`, rejecting types that this installation does not support.
pub(crate) fn launch_type(text: Option<&str>) -> Result<Option<LaunchType>, Invalid> {
    let parse = |text: &str| {
        LaunchType::parse(text).ok_or_else(|| {
            Invalid::parameter(format!(
                "The launch type '{text}' is not supported. Use EC2 or EXTERNAL for container \
                 instances, or FARGATE for instances that Barque provisions."
            ))
        })
    };
    text.map(parse).transpose()
}

/// Decodes `launchType` as a list filter. Returns `None` for an unsupported type, which matches nothing.
pub(crate) fn filter(text: Option<&str>) -> Option<Option<LaunchType>> {
    match text {
        None => Some(None),
        Some(text) => LaunchType::parse(text).map(Some),
    }
}

/// Decodes a required `taskDefinition`.
pub(crate) fn task_definition(text: Option<String>) -> Result<String, Invalid> {
    text.filter(|text| !text.is_empty()).ok_or_else(|| Invalid::parameter("TaskDefinition can not be blank."))
}

/// Decodes `propagateTags` of `RunTask` and `StartTask`.
pub(crate) fn propagate_tags(text: Option<&str>) -> PropagateTags {
    text.and_then(PropagateTags::parse).unwrap_or(PropagateTags::None)
}

/// Validates `referenceId`. The value is not stored, because no ECS response includes it.
pub(crate) fn check_reference_id(text: Option<&str>) -> Result<(), Invalid> {
    if text.is_some_and(|text| text.chars().count() > limits::REFERENCE_ID_LENGTH_MAX) {
        let message = format!("referenceId cannot be above {} characters.", limits::REFERENCE_ID_LENGTH_MAX);
        return Err(Invalid::parameter(message));
    }
    Ok(())
}
