//! Fault Injection Service.

use super::{Service, Style};

pub(super) const SERVICE: Service = Service {
    name: "fis",
    table_path: "crates/services/fis/model/fis.json",
    rust_path: "crates/services/fis/src/shapes.rs",
    style: Style::Typed,
    served: &[
        "CreateExperimentTemplate",
        "DeleteExperimentTemplate",
        "GetAction",
        "GetExperiment",
        "GetExperimentTemplate",
        "GetTargetResourceType",
        "ListActions",
        "ListExperimentResolvedTargets",
        "ListExperimentTemplates",
        "ListExperiments",
        "ListTagsForResource",
        "ListTargetResourceTypes",
        "StartExperiment",
        "StopExperiment",
        "TagResource",
        "UntagResource",
        "UpdateExperimentTemplate",
    ],
};
