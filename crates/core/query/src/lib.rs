//! The cluster query language of Amazon ECS: `attribute:ecs.instance-type =~ g2.* and runningTasksCount < 5`.
//!
//! It says which container instances a `memberOf` placement constraint admits and which ones
//! `ListContainerInstances` lists. [`parse`] turns text into an [`Expr`], [`Expr::matches`] asks it about a
//! [`Subject`], and its `Display` prints the canonical text.
//!
//! ```text
//! text --(lexer)--> tokens --(parser)--> Expr --(eval, Subject)--> bool
//!                                         |
//!                                         +--(Display)--> canonical text --(parse_canonical)--> the same Expr
//! ```
//!
//! # The language
//! `expression := subject operator [argument]`, joined by `not`/`!`, `and`/`&&`, `or`/`||` (binding in this order,
//! the tightest first) and grouped by parentheses.
//!
//! | subject | operators | argument |
//! |---|---|---|
//! | `agentConnected` | `==` `!=` `in` `!in` `=~` `!~` | `true`, `false` |
//! | `ec2InstanceId` | the same | text |
//! | `task:group` | the same, `exists` `!exists` | text, as `service:web` or `family:job` |
//! | `attribute:NAME` | all of them | text; `<` and its like compare whole numbers as numbers, other text by bytes |
//! | `agentVersion` | `==` `!=` `>` `>=` `<` `<=` | a version, as `1.14.5` |
//! | `registeredAt` | the same | `2018-06-18`, `2018-06-18T22:28:28`, the same with `Z` or `+02:00`, or with a fraction |
//! | `runningTasksCount` | the same | a whole number |
//!
//! Every operator has its word: `equals` `not_equals` `greater_than` `greater_than_equal` `less_than`
//! `less_than_equal` `not_exists` `not_in` `matches` `not_matches`. Arguments need quotes (`'..'` or `".."`, doubled
//! inside to mean themselves) only if they hold spaces, parentheses, brackets, commas, quotes or one of `=!<>~&|`.
//!
//! # Where AWS's documentation leaves it open
//! - An absent attribute fails every test but `!exists`, also `!=`, `!in` and `!~`: AWS documents
//!   `attribute:stack != prod` as "has the attribute, with another value". `not(..)` is the plain opposite.
//! - `task:group` may hold many groups. Its negative operators mean "no task of such a group", so that an empty
//!   instance passes an anti-affinity, as AWS's own form `not(task:group == database)` does.
//! - `=~` must match the whole value: AWS writes `g2.*` for "G2 instances", as Java's `matches()` needs it.
//! - A date is midnight UTC, a time without a zone is UTC, and a time written in seconds compares in seconds.
//! - Patterns are those of linear-time engines: no look-around and no back-references (Java has both).
//!
//! # Invariants
//! - Parsing and evaluation never panic, whatever the text, and recurse at most [`NESTING_MAX`] deep.
//! - Text is at most [`TEXT_CHARS_MAX`] characters, a compiled pattern at most [`PATTERN_BYTES_MAX`] bytes, and
//!   matching is linear: one evaluation costs at most (text) x (length of the values).
//! - `parse_canonical(expr.to_string()) == expr` for every `expr` that [`parse`] returned.
//! - The same expression and subject give the same answer everywhere: no clock, no locale, no floating point.
//!
//! # Not here
//! The state that is asked (callers implement [`Subject`]), the placement that asks (`barque-placement`), and how an
//! error is worded on the AWS wire (`barque-gateway`).
//!
//! # Map
//! `expr` the tree and its text, `lexer`, `vocabulary` and `parser` from text to tree, `eval` and `subject` from tree to answer,
//! `version`, `date` and `pattern` the typed arguments, `error` what is said about bad text.
#![no_std]

extern crate alloc;

mod date;
mod error;
mod eval;
mod expr;
mod lexer;
mod parser;
mod pattern;
mod subject;
mod version;
mod vocabulary;

pub use date::Date;
pub use error::{ParseError, ParseErrorKind};
pub use expr::{Comparison, Expr, Test, TextField, TextTest};
pub use parser::{CANONICAL_CHARS_MAX, NESTING_MAX, TEXT_CHARS_MAX, parse, parse_canonical};
pub use pattern::{PATTERN_BYTES_MAX, Pattern};
pub use subject::Subject;
pub use version::Version;
