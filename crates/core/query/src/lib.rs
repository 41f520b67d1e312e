//! The cluster query language of Amazon ECS: `attribute:ecs.instance-type =~ g2.* and runningTasksCount < 5`.
//!
//! Expressions select container instances for `memberOf` placement constraints and `ListContainerInstances`
//! filters. [`parse`] turns text into an [`Expr`], [`Expr::matches`] evaluates it against a [`Subject`], and
//! its `Display` prints the canonical text.
//!
//! ```text
//! text --(lexer)--> tokens --(parser)--> Expr --(eval, Subject)--> bool
//!                                         |
//!                                         +--(Display)--> canonical text --(parse_canonical)--> the same Expr
//! ```
//!
//! # The language
//! `expression := subject operator [argument]`, combined with `not`/`!`, `and`/`&&` and `or`/`||` (in
//! decreasing precedence) and grouped by parentheses.
//!
//! | subject | operators | argument |
//! |---|---|---|
//! | `agentConnected` | `==` `!=` `in` `!in` `=~` `!~` | `true`, `false` |
//! | `ec2InstanceId` | the same | text |
//! | `task:group` | the same, `exists` `!exists` | text, such as `service:web` or `family:job` |
//! | `attribute:NAME` | all | text; ordering compares integers numerically, other text bytewise |
//! | `agentVersion` | `==` `!=` `>` `>=` `<` `<=` | a version, such as `1.14.5` |
//! | `registeredAt` | the same | `2018-06-18` or `2018-06-18T22:28:28`, optionally with a fraction and `Z` or `+02:00` |
//! | `runningTasksCount` | the same | an integer |
//!
//! Every operator has a keyword form: `equals` `not_equals` `greater_than` `greater_than_equal` `less_than`
//! `less_than_equal` `not_exists` `not_in` `matches` `not_matches`. Arguments need quotes (`'..'` or `".."`;
//! double a quote to escape it) only if they contain spaces, parentheses, brackets, commas, quotes or one of
//! `=!<>~&|`.
//!
//! # Behaviour that AWS leaves unspecified
//! - An absent attribute fails every test except `!exists`, including `!=`, `!in` and `!~`: AWS documents
//!   `attribute:stack != prod` as "has the attribute, with another value". `not(..)` is plain negation.
//! - `task:group` can have many values. Its negative operators match if no task on the instance is in the
//!   group, so an empty instance satisfies `task:group != database`. This is consistent with AWS's
//!   documented form, `not(task:group == database)`.
//! - `=~` must match the whole value: AWS writes `g2.*` for "G2 instances", as Java's `matches()` requires.
//! - A date is midnight UTC, a time without a zone is UTC, and a time without a fraction is compared in whole
//!   seconds.
//! - Patterns use a linear-time engine: no look-around and no back-references (Java has both).
//!
//! # Invariants
//! - Parsing and evaluation never panic on any input, and recurse at most [`NESTING_MAX`] deep.
//! - Text is at most [`TEXT_CHARS_MAX`] characters, a compiled pattern at most [`PATTERN_BYTES_MAX`] bytes,
//!   and matching is linear: one evaluation costs at most (text length) x (length of the values).
//! - `parse_canonical(expr.to_string()) == expr` for every `expr` that [`parse`] returned.
//! - Evaluation is deterministic: no clock, no locale, no floating point.
//!
//! # Not here
//! The queried state (callers implement [`Subject`]), placement (`barque-placement`), and the wording of
//! errors in the AWS API (`barque-ecs`).
//!
//! # Modules
//! `expr` defines the syntax tree and its canonical text; `lexer`, `vocabulary` and `parser` build it; `eval`
//! and `subject` evaluate it; `version`, `date` and `pattern` are the typed arguments; `error` reports parse
//! errors.
//!
//! # Examples
//! Keyword and symbolic operators parse to the same expression, and its canonical text round-trips.
//!
//! ```
//! use barque_query::{parse, parse_canonical};
//!
//! let expr = parse("attribute:stack equals prod and runningTasksCount less_than 5")?;
//!
//! assert_eq!(expr, parse("attribute:stack == prod && runningTasksCount < 5")?);
//! assert_eq!(parse_canonical(&expr.to_string())?, expr);
//! assert!(parse("runningTasksCount < many").is_err());
//! # Ok::<(), barque_query::ParseError>(())
//! ```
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
