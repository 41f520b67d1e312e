//! Pull-through cache rules.

use barque_service_kit::{Resource, StoreError, View};

use crate::stored::PullThroughRule;

/// The prefix that stands for no prefix.
pub(crate) const ROOT: &str = "ROOT";

impl Resource for PullThroughRule {
    const KIND: &'static str = "ecr:pull-through-rule";
    const QUOTA: u32 = 50;

    fn id(&self) -> String {
        self.prefix.clone()
    }
}

impl PullThroughRule {
    /// Returns `SCHEME://HOST[:PORT]` of the upstream registry.
    pub(crate) fn upstream_origin(&self) -> String {
        let url = self.upstream_url.trim_end_matches('/');
        if url.contains("://") { url.to_owned() } else { format!("https://{url}") }
    }
}

/// Returns the rule with the longest prefix that covers a repository, and the repository's upstream name.
pub(crate) fn rule_for(view: &View<'_>, name: &str) -> Result<Option<(PullThroughRule, String)>, StoreError> {
    let splits = name.rmatch_indices('/').map(|(at, _)| (&name[..at], &name[at + 1..]));
    for (prefix, rest) in splits.chain([(ROOT, name)]) {
        let Some(rule) = view.get::<PullThroughRule>(prefix)? else { continue };
        let upstream_name = match rule.upstream_prefix.as_str() {
            "" | ROOT => rest.to_owned(),
            upstream_prefix => format!("{upstream_prefix}/{rest}"),
        };
        return Ok(Some((rule.value, upstream_name)));
    }
    Ok(None)
}
