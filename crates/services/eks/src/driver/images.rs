//! Finds the images that the built-in registry lacks, so that no task is started only to fail its pull.

use super::ClusterContext;
use crate::settings;
use crate::stored::Issue;
use serde_json::json;
use std::collections::BTreeSet;

impl ClusterContext {
    /// Returns those of `images` that should be in the repositories `eks/*` and are not. Whether an image of another
    /// registry exists is known only after a pull.
    pub(crate) async fn missing_images(&self, images: BTreeSet<String>) -> BTreeSet<String> {
        let registry = settings::registry(&self.master);
        let mut missing = BTreeSet::new();

        for image in images {
            let reference =
                image.strip_prefix(&registry).filter(|it| it.starts_with("eks/") && !it.contains('@'));
            let Some((repository, tag)) = reference.and_then(|it| it.split_once(':')) else { continue };

            let input = json!({"repositoryName": repository, "imageIds": [{"imageTag": tag}]});
            let found = self.invoke("ecr:DescribeImages", input).await;
            if found.is_err_and(|error| error.code().ends_with("NotFoundException")) {
                missing.insert(image);
            }
        }
        missing
    }
}

/// Returns the one issue that reports the result of [`ClusterContext::missing_images`].
pub(crate) fn image_issue(code: &str, missing: &BTreeSet<String>) -> Option<Issue> {
    let names =
        Vec::from_iter(missing.iter().map(|image| image.split_once('/').map_or("", |(_, name)| name)));
    let message = format!(
        "The built-in registry lacks {}. Run `barque kubernetes images`, and the work continues by itself.",
        names.join(" and ")
    );
    (!names.is_empty()).then(|| Issue::new(code, message))
}
