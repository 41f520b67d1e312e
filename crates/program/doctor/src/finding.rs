//! Check results, formatted as text or JSON.

use serde::Serialize;

/// Severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    /// The check passed.
    Ok,
    /// Barque works, but is degraded or will fail soon.
    Warning,
    /// The problem prevents Barque from working.
    Failure,
}

/// Result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// Short name of the check.
    #[serde(rename = "check")]
    pub(super) check_name: &'static str,
    pub(super) message: String,
    /// Suggested remedy, or empty if none is needed.
    pub(super) advice: String,
}

impl Finding {
    pub(super) fn ok(check_name: &'static str, message: impl Into<String>) -> Self {
        Self { severity: Severity::Ok, check_name, message: message.into(), advice: String::new() }
    }

    pub(super) fn warning(check_name: &'static str, message: impl Into<String>, advice: String) -> Self {
        Self { severity: Severity::Warning, check_name, message: message.into(), advice }
    }

    /// Turns a failure into a warning, for a feature that is optional.
    pub(super) fn at_most_warning(self) -> Self {
        if self.severity == Severity::Failure { Self { severity: Severity::Warning, ..self } } else { self }
    }

    pub(super) fn failure(check_name: &'static str, message: impl Into<String>, advice: String) -> Self {
        Self { severity: Severity::Failure, check_name, message: message.into(), advice }
    }
}

/// Returns whether any check failed.
pub(super) fn has_failure(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Failure)
}

/// Formats one line per finding, followed by a line with its advice, if any.
pub(super) fn to_text(findings: &[Finding]) -> String {
    let width = findings.iter().map(|finding| finding.check_name.len()).max().unwrap_or_default();
    let mut text = String::new();
    for Finding { severity, check_name, message, advice } in findings {
        let severity = match severity {
            Severity::Ok => "ok",
            Severity::Warning => "warning",
            Severity::Failure => "failure",
        };
        text += &format!("{severity:7}  {check_name:width$}  {message}\n");
        if !advice.is_empty() {
            text += &format!("{:7}  {:width$}  -> {advice}\n", "", "");
        }
    }
    text
}

/// Formats a JSON array of objects with the keys `severity`, `check`, `message` and `advice`.
pub(super) fn to_json(findings: &[Finding]) -> String {
    serde_json::to_string_pretty(findings).expect("findings should serialize to JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_advice_below_finding() {
        let findings = [
            Finding::ok("kernel", "Linux 6.1"),
            Finding::warning("nftables", "there is none", "install it".into()),
        ];
        let text = "ok       kernel    Linux 6.1\nwarning  nftables  there is none\n                   -> install it\n";
        assert_eq!(to_text(&findings), text);
        assert!(!has_failure(&findings));
        let value: serde_json::Value = serde_json::from_str(&to_json(&findings)).unwrap();
        assert_eq!(value[1]["severity"], "warning");
        assert_eq!(value[1]["advice"], "install it");
    }
}
