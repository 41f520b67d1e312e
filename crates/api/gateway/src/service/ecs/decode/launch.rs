//! Launch types.

use barque_model::{Invalid, LaunchType, PropagateTags, limits};

/// `launchType` of a request, if it is one that this installation has.
pub(in crate::service::ecs) fn launch_type(text: Option<&str>) -> Result<Option<LaunchType>, Invalid> {
    let parse = |text: &str| {
        LaunchType::parse(text).ok_or_else(|| {
            Invalid::parameter(format!(
                "The launch type '{text}' is not supported: tasks run on container instances, as EC2 or EXTERNAL, or on those that Barque provides, as FARGATE."
            ))
        })
    };
    text.map(parse).transpose()
}

/// `launchType` as the filter of a list: `None` for one that nothing here can have.
pub(in crate::service::ecs) fn filter(text: Option<&str>) -> Option<Option<LaunchType>> {
    match text {
        None => Some(None),
        Some(text) => LaunchType::parse(text).map(Some),
    }
}

/// `propagateTags` of RunTask and StartTask.
pub(in crate::service::ecs) fn propagate_tags(text: Option<&str>) -> PropagateTags {
    text.and_then(PropagateTags::parse).unwrap_or(PropagateTags::Nobody)
}

/// `referenceId` is for the caller's own records: no answer of ECS has it.
pub(in crate::service::ecs) fn check_reference_id(text: Option<&str>) -> Result<(), Invalid> {
    if text.is_some_and(|text| text.chars().count() > limits::REFERENCE_ID_LENGTH_MAX) {
        let message = format!("referenceId cannot be above {} characters.", limits::REFERENCE_ID_LENGTH_MAX);
        return Err(Invalid::parameter(message));
    }
    Ok(())
}
