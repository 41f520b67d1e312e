//! Parses the ECS operations and their support status from the generated operation reference.

const LIST: &str = include_str!("../../../../deploy/docs/reference/aws-operations.md");

/// An ECS operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Operation {
    /// Operation name, such as `RunTask`.
    pub(super) name: &'static str,
    /// Whether the whole operation is unsupported.
    pub(super) is_unsupported: bool,
    /// Unsupported fields, as `a.b`, or as `a.b=VALUE/OTHER` if only the listed values are accepted.
    pub(super) unsupported_fields: Vec<&'static str>,
}

/// Returns all operations.
pub(super) fn all() -> Vec<Operation> {
    let rows = LIST.lines().filter_map(|line| {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [name, state @ ("supported" | "refused"), fields, _recorded] = cells[..] else {
            return None;
        };
        let unsupported_fields = fields.split(' ').map(|field| field.trim_matches('`'));
        Some(Operation {
            name,
            is_unsupported: state == "refused",
            unsupported_fields: unsupported_fields.filter(|field| !field.is_empty()).collect(),
        })
    });
    let all: Vec<Operation> = rows.collect();
    assert!(all.len() >= 88, "unexpected format of aws-operations.md: {all:?}");
    all
}

/// Returns the supported operations.
pub(super) fn served() -> Vec<Operation> {
    all().into_iter().filter(|operation| !operation.is_unsupported).collect()
}
