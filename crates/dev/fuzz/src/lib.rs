//! Fuzz targets for Barque's parsers and input handlers, with a regression corpus.
//!
//! ```text
//! corpus/TARGET* --(verbatim, and varied by `mutate` with a seed)--> targets      `cargo test`
//!       ^-----(inputs found by coverage-guided libFuzzer)----------- targets      `cargo xtask fuzz TARGET`
//! ```
//!
//! # Invariants
//! - A target returns for every input. A panic, hang or memory exhaustion is a defect in the code that it
//!   calls.
//! - Targets check an oracle where one exists: printing and encoding round-trip, a damaged log yields a
//!   prefix of the original or an error, and the state's invariants hold after any command.
//! - Inputs that found a defect stay in the corpus, and `cargo test` runs all of them.
//! - No nightly compiler or external tool is required.
//!
//! # Not here
//! Parsers that Barque does not have (cron expressions) and parsers inside dependencies
//! (authentication challenges in `http-auth`). The binary's own tests cover master and agent configuration.
//! Malicious connections are tested in `/chaos-tests`.
//!
//! # Map
//! [`target`] has the targets, one file per kind of input; [`mutate`](mod@mutate) derives new inputs;
//! [`corpus`] loads and saves them.

pub mod corpus;
pub mod mutate;
pub mod target;

pub use mutate::{Form, mutate};

/// A fuzz target and the format of its input.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// Name of the target, and of its corpus file and directory.
    pub name: &'static str,
    /// Description of what the target tests.
    pub about: &'static str,
    /// Input format, so that most mutations get past the first parsing step.
    pub form: Form,
    /// Number of mutated inputs per test run, chosen to take one or two seconds.
    pub iterations: u64,
    /// Runs the target on one input.
    pub run: fn(&[u8]),
}

/// All fuzz targets.
pub const TARGETS: [Target; 30] = [
    Target {
        name: "query",
        about: "the cluster query language: parsing, evaluation and printing",
        form: Form::Text,
        iterations: 3000,
        run: target::text::query,
    },
    Target {
        name: "names",
        about: "ids, ARNs, names, ports, addresses and placement strategies",
        form: Form::Text,
        iterations: 3000,
        run: target::text::names,
    },
    Target {
        name: "policy",
        about: "IAM policy documents and their evaluation",
        form: Form::Json,
        iterations: 1000,
        run: target::text::policy,
    },
    Target {
        name: "identity",
        about: "join tokens, certificates and their PEM files",
        form: Form::Bytes,
        iterations: 1000,
        run: target::identity::identity,
    },
    Target {
        name: "jwt",
        about: "the header, claims and key set of a web identity token, in one document",
        form: Form::Json,
        iterations: 500,
        run: target::web_identity::token,
    },
    Target {
        name: "entry",
        about: "a Raft log entry",
        form: Form::Message,
        iterations: 3000,
        run: target::log::entry,
    },
    Target {
        name: "state",
        about: "arbitrary command sequences: invariants hold and replicas agree",
        form: Form::Messages,
        iterations: 300,
        run: target::log::state,
    },
    Target {
        name: "snapshot",
        about: "a snapshot of the state",
        form: Form::Messages,
        iterations: 300,
        run: target::log::snapshot,
    },
    Target {
        name: "disk",
        about: "a release's log with disk corruption",
        form: Form::Bytes,
        iterations: 40,
        run: target::disk::disk,
    },
    Target {
        name: "archive",
        about: "an archive unpacked into a directory with escaping symlinks",
        form: Form::Bytes,
        iterations: 100,
        run: target::archive::files,
    },
    Target {
        name: "image",
        about: "image references and image archives",
        form: Form::Bytes,
        iterations: 100,
        run: target::archive::image,
    },
    Target {
        name: "manifest",
        about: "image manifests and indexes",
        form: Form::Json,
        iterations: 3000,
        run: target::ecr::manifest,
    },
    Target {
        name: "lifecycle",
        about: "ECR lifecycle policies and their evaluation",
        form: Form::Json,
        iterations: 3000,
        run: target::ecr::lifecycle,
    },
    Target {
        name: "registry",
        about: "the paths and byte ranges of requests to the image registry",
        form: Form::Text,
        iterations: 3000,
        run: target::registry::request,
    },
    Target {
        name: "logfilter",
        about: "a filter pattern of CloudWatch Logs on the first line, then messages",
        form: Form::Text,
        iterations: 2000,
        run: target::logs::pattern,
    },
    Target {
        name: "events",
        about: "an event pattern, input transformer or schedule expression, then an event or time zone",
        form: Form::Text,
        iterations: 2000,
        run: target::events::expression,
    },
    Target {
        name: "math",
        about: "CloudWatch metric math: one expression per line, parsed and evaluated",
        form: Form::Text,
        iterations: 3000,
        run: target::cloudwatch::math,
    },
    Target {
        name: "alarmrule",
        about: "the rule of a composite alarm",
        form: Form::Text,
        iterations: 3000,
        run: target::cloudwatch::rule,
    },
    Target {
        name: "compose",
        about: "Compose files: interpolation, merging and translation",
        form: Form::Text,
        iterations: 1000,
        run: target::compose::project,
    },
    Target {
        name: "engine",
        about: "Docker Engine responses and events",
        form: Form::Json,
        iterations: 300,
        run: target::engine::engine,
    },
    Target {
        name: "endpoint",
        about: "the agent's HTTP endpoints: method and path, headers, then the body after an empty line",
        form: Form::Text,
        iterations: 1000,
        run: target::endpoint::endpoint,
    },
    Target {
        name: "http",
        about: "what a client and a target send to a load balancer: no request bypasses the rules",
        form: Form::Text,
        iterations: 500,
        run: target::proxy::http,
    },
    Target {
        name: "dns",
        about: "a query to the agent's DNS server, from a container and from an outside resolver",
        form: Form::Bytes,
        iterations: 3000,
        run: target::dns::query,
    },
    Target {
        name: "aws",
        about: "every ECS operation on a complete master: the name on the first line, then the body",
        form: Form::NamedJson,
        iterations: 300,
        run: target::master::aws,
    },
    Target {
        name: "services",
        about: "every operation of the other AWS services: SERVICE:OPERATION on the first line, then the body",
        form: Form::NamedJson,
        iterations: 300,
        run: target::master::services,
    },
    Target {
        name: "form",
        about: "an awsQuery request: decoding, validation and the XML response",
        form: Form::Text,
        iterations: 2000,
        run: target::form::form,
    },
    Target {
        name: "cbor",
        about: "an rpcv2Cbor request: decoding, validation and the response",
        form: Form::Bytes,
        iterations: 3000,
        run: target::protocol::cbor,
    },
    Target {
        name: "rest",
        about: "a restJson1 request: the URI, a header and the body, each on its own line",
        form: Form::Text,
        iterations: 3000,
        run: target::protocol::rest,
    },
    Target {
        name: "signature",
        about: "the headers of a request to the AWS endpoint",
        form: Form::Text,
        iterations: 500,
        run: target::master::signature,
    },
    Target {
        name: "grpc",
        about: "every native API call on a complete master: the name on the first line, then the message",
        form: Form::NamedMessage,
        iterations: 300,
        run: target::master::grpc,
    },
];

/// Returns the target with the given name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
