//! The served operations of Lambda.

use super::{Service, Style};

pub(super) const SERVICE: Service = Service {
    name: "lambda",
    table_path: "crates/services/lambda/model/lambda.json",
    rust_path: "crates/services/lambda/src/shapes.rs",
    style: Style::Typed,
    served: &[
        "AddPermission",
        "CreateAlias",
        "CreateFunction",
        "DeleteAlias",
        "DeleteFunction",
        "DeleteFunctionConcurrency",
        "GetAlias",
        "GetFunction",
        "GetFunctionCodeSigningConfig",
        "GetFunctionConcurrency",
        "GetFunctionConfiguration",
        "GetPolicy",
        "Invoke",
        "ListAliases",
        "ListFunctions",
        "ListTags",
        "ListVersionsByFunction",
        "PublishVersion",
        "PutFunctionConcurrency",
        "RemovePermission",
        "TagResource",
        "UntagResource",
        "UpdateAlias",
        "UpdateFunctionCode",
        "UpdateFunctionConfiguration",
    ],
};
