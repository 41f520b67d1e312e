//! `build`.

use super::Translator;
use crate::document::Node;
use crate::project::{Build, Service};

/// The keys whose values are those of an option of `docker build`.
const OPTIONS: [(&str, &str); 7] = [
    ("target", "--target"),
    ("network", "--network"),
    ("shm_size", "--shm-size"),
    ("cache_from", "--cache-from"),
    ("cache_to", "--cache-to"),
    ("extra_hosts", "--add-host"),
    ("ssh", "--ssh"),
];

impl Translator<'_> {
    pub(super) fn build(&mut self, node: &mut Node, service: &mut Service) {
        let Some(mut build) = node.take("build") else {
            if service.image.is_empty() {
                self.report.error(node, "the service needs `image` or `build`");
            }
            return;
        };
        let origin = build.at("context").clone();
        let context: String = build.read("context", self.report).unwrap_or_else(|| ".".into());
        let is_remote = context.contains("://") || context.starts_with("git@");
        let context = if is_remote { context } else { origin.resolve(&context).display().to_string() };
        let mut options = Vec::new();
        if let Some(file) = build.read::<String>("dockerfile", self.report) {
            let path = if is_remote { file.into() } else { std::path::Path::new(&context).join(file) };
            options.push(format!("--file={}", path.display()));
        }
        for (key, option) in OPTIONS {
            let values = build.take_list(key).into_iter().filter_map(|it| it.parse::<String>(self.report));
            options.extend(values.map(|value| format!("{option}={value}")));
        }
        for (key, option) in [("args", "--build-arg"), ("labels", "--label")] {
            for (name, child) in build.take_map(key).into_entries(self.report) {
                let value: Option<String> = child.parse(self.report).flatten();
                options.extend(value.map(|value| format!("{option}={name}={value}")));
            }
        }
        for (key, option) in [("no_cache", "--no-cache"), ("pull", "--pull")] {
            options.extend((build.read(key, self.report) == Some(true)).then(|| option.to_owned()));
        }
        options.extend(node.get("platform").and_then(Node::as_str).map(|it| format!("--platform={it}")));
        let message = "this key has no effect: one image is built, and pushed only to the built-in registry";
        self.report.warn_about(&mut build, &["tags", "platforms"], message);
        let dockerfile = build.read("dockerfile_inline", self.report);
        service.build = Some(Build { location: build.location.clone(), options, context, dockerfile });
        service.built_by = Some(service.name.clone());
        self.report.reject_rest(build);
    }
}

/// Lets the services that name the image of a built service use that build.
pub(super) fn share_images(services: &mut [Service]) {
    let built = services.iter().filter(|it| it.build.is_some() && !it.image.is_empty());
    let built: Vec<_> = built.map(|it| (it.image.clone(), it.name.clone())).collect();
    for service in services.iter_mut().filter(|it| it.build.is_none()) {
        service.built_by =
            built.iter().find(|(image, _)| *image == service.image).map(|(_, name)| name.clone());
    }
}
