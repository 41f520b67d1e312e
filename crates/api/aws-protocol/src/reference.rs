//! Renders the documentation's tables of operations from the lists that the server itself uses.

use crate::schema::Schema;
use crate::validate::supported::missing_paths;

/// The header of a table of [`row`]s.
pub const HEADER: &str = "| Operation | Status | Refused fields | Recorded fields |\n|---|---|---|---|\n";

/// How an operation is implemented.
#[derive(Debug, Clone, Copy)]
pub struct Support<'a> {
    /// The accepted input fields. See [`crate::validate::supported`].
    pub fields: &'a [&'static str],
    /// Those of them that are stored and returned, but have no other effect.
    pub recorded: &'a [&'static str],
    /// Whether the input is stored and returned, but has no other effect.
    pub is_recorded_only: bool,
}

/// Returns the Markdown row of an operation. `support` is `None` if the operation is not implemented.
#[must_use]
pub fn row(schema: &Schema, operation: &str, support: Option<Support<'_>>) -> String {
    let input = schema.operation(operation).and_then(|operation| operation.input);
    let refused = support.zip(input).map(|(support, input)| missing_paths(schema, input, support.fields));
    let refused: Vec<String> = refused.iter().flatten().map(|path| format!("`{path}`")).collect();
    let status = match support {
        None => "refused",
        Some(support) if support.is_recorded_only => "recorded only",
        Some(_) => "supported",
    };
    let recorded = support.iter().flat_map(|support| support.recorded);
    let recorded: Vec<String> = recorded.map(|path| format!("`{path}`")).collect();
    format!("| {operation} | {status} | {} | {} |\n", refused.join(" "), recorded.join(" "))
}
