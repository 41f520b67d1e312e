//! Hostile input for everything of Barque that reads any: a function for each reader, with a corpus of what was interesting once.
//!
//! ```text
//! corpus/TARGET* --(as they are, and varied by `mutate` under a seed)--> targets          `cargo test`
//!       ^-----(found by libFuzzer, which sees what code an input reaches)--- targets      `cargo xtask fuzz TARGET`
//! ```
//!
//! # Invariants
//! - A target returns, whatever it is given. That it panics, hangs or takes all memory is a defect of what it calls.
//! - Where there is a second opinion it is asked: what was printed is read again, what was encoded is decoded, a damaged log is the
//!   beginning of the whole one or an error, and a state is sound after any command.
//! - What was found once stays in the corpus, and `cargo test` runs all of it.
//! - No nightly compiler and no other tool is needed.
//!
//! # Not here
//! Readers that Barque has not: cron expressions, load balancers. Those of other crates that only they call: the answers of
//! registries (`oci-client`). The configuration of masters and agents is read by the binary, and tried
//! there. Hostile connections are in `/chaos-tests`.
//!
//! # Map
//! [`target`] the functions, one file for each kind of reader; [`mutate`](mod@mutate) makes other inputs of inputs; [`corpus`] reads and keeps them.

pub mod corpus;
pub mod mutate;
pub mod target;

pub use mutate::{Form, mutate};

/// Something that reads input, and how that looks.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// Its name, which is that of its file and folder in the corpus.
    pub name: &'static str,
    /// What reads.
    pub about: &'static str,
    /// What its inputs look like, so that most of what is made of them is not refused at the first byte.
    pub form: Form,
    /// How many inputs a test makes: as many as take a second or two.
    pub tries: u64,
    /// Reads one.
    pub run: fn(&[u8]),
}

/// All of them.
pub const TARGETS: [Target; 15] = [
    Target {
        name: "query",
        about: "the cluster query language: text, tree, answer, and text again",
        form: Form::Text,
        tries: 3000,
        run: target::text::query,
    },
    Target {
        name: "names",
        about: "ids, ARNs, names, ports, addresses and placement strategies",
        form: Form::Text,
        tries: 3000,
        run: target::text::names,
    },
    Target {
        name: "policy",
        about: "AWS's policy documents, and whether they allow a call",
        form: Form::Json,
        tries: 1000,
        run: target::text::policy,
    },
    Target {
        name: "identity",
        about: "join tokens, certificates and the files that they are in",
        form: Form::Bytes,
        tries: 1000,
        run: target::identity::identity,
    },
    Target {
        name: "entry",
        about: "an entry of the log",
        form: Form::Message,
        tries: 3000,
        run: target::log::entry,
    },
    Target {
        name: "state",
        about: "any commands after each other: the state stays sound, and all masters agree",
        form: Form::Messages,
        tries: 300,
        run: target::log::state,
    },
    Target {
        name: "snapshot",
        about: "a snapshot of the state",
        form: Form::Messages,
        tries: 300,
        run: target::log::snapshot,
    },
    Target {
        name: "disk",
        about: "the log of a release on a disk that has changed it",
        form: Form::Bytes,
        tries: 40,
        run: target::disk::disk,
    },
    Target {
        name: "archive",
        about: "an archive that is unpacked among links that lead out",
        form: Form::Bytes,
        tries: 100,
        run: target::archive::files,
    },
    Target {
        name: "image",
        about: "names of images, and images from files",
        form: Form::Bytes,
        tries: 100,
        run: target::archive::image,
    },
    Target {
        name: "engine",
        about: "the answers of a Docker Engine, and its events",
        form: Form::Json,
        tries: 300,
        run: target::engine::engine,
    },
    Target {
        name: "endpoint",
        about: "what containers and people on a machine ask its agent: method and path, headers, and the body after an empty line",
        form: Form::Text,
        tries: 1000,
        run: target::endpoint::endpoint,
    },
    Target {
        name: "aws",
        about: "each operation of ECS on a whole master: its name in the first line, then the body",
        form: Form::NamedJson,
        tries: 300,
        run: target::master::aws,
    },
    Target {
        name: "signature",
        about: "the headers of a request to the AWS endpoint",
        form: Form::Text,
        tries: 500,
        run: target::master::signature,
    },
    Target {
        name: "grpc",
        about: "each call of the native API on a whole master: its name in the first line, then the message",
        form: Form::NamedMessage,
        tries: 300,
        run: target::master::grpc,
    },
];

/// The target of this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
