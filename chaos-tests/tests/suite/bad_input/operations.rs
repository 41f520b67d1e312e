//! The operations of ECS, from the list that the server keeps of what it does with them.

const LIST: &str = include_str!("../../../../crates/api/gateway/OPERATIONS.md");

/// An operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Operation {
    /// `RunTask`.
    pub(super) name: &'static str,
    /// Whether it is refused altogether.
    pub(super) is_refused: bool,
    /// Fields that it does not act on, as `a.b` or, where some values are accepted, `a.b=VALUE/OTHER`.
    pub(super) refused_fields: Vec<&'static str>,
}

/// All of them.
pub(super) fn all() -> Vec<Operation> {
    let rows = LIST.lines().filter_map(|line| {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [name, state @ ("works" | "partly" | "refused"), fields] = cells[..] else { return None };
        let refused_fields = fields.split(' ').map(|field| field.trim_matches('`'));
        Some(Operation {
            name,
            is_refused: state == "refused",
            refused_fields: refused_fields.filter(|field| !field.is_empty()).collect(),
        })
    });
    let all: Vec<Operation> = rows.collect();
    assert!(all.len() >= 88, "the list has another form: {all:?}");
    all
}

/// Those that are served.
pub(super) fn served() -> Vec<Operation> {
    all().into_iter().filter(|operation| !operation.is_refused).collect()
}
