//! Erases the types of operations, so that the pipeline is compiled once instead of once per operation.

use crate::access::Access;
use crate::operation::{Action, Caller, Context, Mutation, Query, Streaming};
use crate::pipeline::Output;
use crate::recorded::{Captured, RecordedFields};
use crate::service::OperationLimits;
use crate::transaction::Transaction;
use crate::view::View;
use barque_aws_protocol::shape::Operation;
use barque_aws_protocol::{Code, Error};
use futures::StreamExt as _;
use serde_json::Value;
use std::pin::Pin;
use std::sync::Arc;

type Outcome = Result<Output, Error>;
type AccessFn = Box<dyn Fn(&View<'_>) -> Result<Vec<Access>, Error> + Send + Sync>;
type QueryFn = Box<dyn Fn(&View<'_>) -> Outcome + Send + Sync>;
type MutationFn = Box<dyn Fn(&mut Transaction<'_>, &Caller) -> Outcome + Send + Sync>;
type ActionFn = Box<dyn Fn(Context) -> Pin<Box<dyn Future<Output = Outcome> + Send>> + Send + Sync>;

/// An implemented operation.
pub(crate) struct Handler {
    /// The accepted input fields, which end with the recorded ones.
    pub(crate) fields: Vec<&'static str>,
    pub(crate) recorded: Option<&'static RecordedFields>,
    pub(crate) is_recorded_only: bool,
    pub(crate) is_audited: bool,
    pub(crate) requires_permission: bool,
    pub(crate) requires_signature: bool,
    pub(crate) limits: OperationLimits,
    /// Deserializes a validated document.
    pub(crate) bind: Box<dyn Fn(Value) -> Result<Bound, Error> + Send + Sync>,
}

/// An operation together with its input.
pub(crate) struct Bound {
    pub(crate) access: AccessFn,
    pub(crate) run: Run,
    pub(crate) recorded: Option<Arc<Captured>>,
}

pub(crate) enum Run {
    Query(QueryFn),
    Mutation(MutationFn),
    Action(ActionFn),
}

impl Handler {
    pub(crate) fn query<O: Query>() -> Self {
        let run = |input: Arc<O::Input>| Run::Query(Box::new(move |view| encode::<O>(O::run(view, &input))));
        Self { is_audited: O::IS_AUDITED, ..Self::new::<O>(O::FIELDS, O::access, run) }
    }

    pub(crate) fn mutation<O: Mutation>() -> Self {
        let handler = Self::new::<O>(O::FIELDS, O::access, |input| {
            Run::Mutation(Box::new(move |tx, caller| encode::<O>(O::run(tx, caller, &input))))
        });
        Self { is_recorded_only: O::IS_RECORDED_ONLY, ..handler }
    }

    pub(crate) fn action<O: Operation, A: Action<O>>(action: A) -> Self {
        let action = Arc::new(action);
        let handler = Self::new::<O>(A::FIELDS, A::access, move |input| {
            let action = Arc::clone(&action);
            Run::Action(Box::new(move |context| {
                let action = Arc::clone(&action);
                let input = Arc::clone(&input);
                Box::pin(async move { encode::<O>(action.run(&context, &input).await) })
            }))
        });
        Self {
            is_audited: A::IS_AUDITED,
            requires_permission: A::REQUIRES_PERMISSION,
            requires_signature: A::REQUIRES_SIGNATURE,
            ..handler
        }
    }

    pub(crate) fn streaming<O: Operation, S: Streaming<O>>(source: S) -> Self {
        let source = Arc::new(source);
        Self::new::<O>(S::FIELDS, S::access, move |input| {
            let source = Arc::clone(&source);
            Run::Action(Box::new(move |context| {
                let source = Arc::clone(&source);
                let input = Arc::clone(&input);
                Box::pin(async move {
                    let events = source.open(&context, &input).await?;
                    Ok(Output::Events(events.map(document::<O>).boxed()))
                })
            }))
        })
    }

    fn new<O: Operation>(
        fields: &[&'static str],
        access: impl Fn(&View<'_>, &O::Input) -> Result<Vec<Access>, Error> + Copy + Send + Sync + 'static,
        run: impl Fn(Arc<O::Input>) -> Run + Send + Sync + 'static,
    ) -> Self {
        let bind = move |document| {
            // serde's message could quote a sensitive value, and validation has reported every expected defect.
            let mismatch = |_| Error::new(Code::Serialization, "The input does not match the service model.");
            let input: Arc<O::Input> = Arc::new(serde_json::from_value(document).map_err(mismatch)?);
            let run = run(Arc::clone(&input));
            Ok(Bound { access: Box::new(move |view| access(view, &input)), run, recorded: None })
        };
        Self {
            fields: fields.to_vec(),
            recorded: None,
            is_recorded_only: false,
            is_audited: true,
            requires_permission: true,
            requires_signature: true,
            limits: OperationLimits::default(),
            bind: Box::new(bind),
        }
    }
}

fn encode<O: Operation>(output: Result<O::Output, Error>) -> Outcome {
    document::<O>(output).map(Output::Document)
}

fn document<O: Operation>(output: Result<O::Output, Error>) -> Result<Value, Error> {
    serde_json::to_value(output?).map_err(|error| Error::new(Code::Internal, error.to_string()))
}
