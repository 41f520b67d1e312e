//! The request pipeline that every operation of every service passes through.
//!
//! ```text
//! throttling > validation > early refusal > audit record > authorization > query, transaction or action > response check
//! ```
//!
//! Validation precedes authorization, as on AWS, because resources are derived from the typed input. It
//! depends only on the model, so it reveals nothing to an unauthorized caller.

use crate::access::{Access, requests};
use crate::code::{DRY_RUN, from_operation};
use crate::handler::{Bound, Handler, Run};
use crate::operation::{Caller, Context, Events};
use crate::references::{self, REFERENCES_MAX};
use crate::runner::{read, snapshot, transact};
use crate::service::Service;
use crate::services::Services;
use crate::transaction::Transaction;
use crate::view::View;
use crate::{input_size, listed};
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::schema::OperationSchema;
use barque_aws_protocol::validate::{self, supported};
use barque_aws_protocol::{Code, Error};
use barque_context::access::{Authorizer, EARLY_REFUSAL_BYTES, Requester};
use barque_context::call::Call;
use barque_context::{Consistency, MasterContext};
use futures::StreamExt as _;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// An authenticated request.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The operation name, such as `PutParameter`.
    pub operation: &'a str,
    /// The sender.
    pub caller: &'a Caller,
    /// The sender's credentials and connection, for authorization.
    pub requester: &'a Requester,
    /// The services that the operation can call.
    pub services: &'a Services,
}

/// The response to a call.
pub enum Output {
    /// The output document.
    Document(Value),
    /// The documents of the events of a [`Streaming`](crate::Streaming) operation.
    Events(Events<Value>),
}

impl std::fmt::Debug for Output {
    /// Omits the documents, which may hold secret values.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Output").finish_non_exhaustive()
    }
}

impl Service {
    /// Runs an operation on an input document and returns the output document, or the first event of a stream.
    ///
    /// # Errors
    ///
    /// Returns the error for the caller, under the service's name for it.
    pub async fn call(
        &self,
        master: &MasterContext,
        request: Request<'_>,
        input: Value,
    ) -> Result<Value, Error> {
        match self.open(master, request, input).await? {
            Output::Document(document) => Ok(document),
            Output::Events(mut events) => events
                .next()
                .await
                .unwrap_or_else(|| Err(Error::new(Code::Internal, "The stream has no events."))),
        }
    }

    /// Like [`Self::call`], but returns all events of a stream.
    ///
    /// # Errors
    ///
    /// Returns the error for the caller, under the service's name for it.
    pub async fn open(
        &self,
        master: &MasterContext,
        request: Request<'_>,
        mut input: Value,
    ) -> Result<Output, Error> {
        let service = self.schema.action_prefix();
        let name = request.operation;
        let Some((handler, schema)) = self.handlers.get(name).zip(self.schema.operation(name)) else {
            return Err(self.not_implemented(name));
        };
        let action = format!("{service}:{name}");
        let throttled =
            master.check_rate_limit(&request.requester.principal, &action).map_err(from_operation);
        let is_dry_run = input.get("DryRun") == Some(&Value::Bool(true));
        let size_bytes = throttled
            .and_then(|()| self.validate(schema, handler, &input))
            .and_then(|()| (self.complete_input)(name, request.caller, &mut input))
            .and_then(|()| input_size::check(&input));
        let screened = match size_bytes {
            Ok(size_bytes) => self.screen(master, request.requester, (&action, handler), size_bytes).await,
            Err(error) => Err(error),
        };

        let has_references = handler.is_audited && master.is_limited(&request.requester.principal);
        let references =
            if has_references { references::find(master.scope(), &input) } else { BTreeSet::new() };
        let recorded = handler.recorded.map(|table| Arc::new(table.capture(&input)));
        let bound = screened
            .and_then(|()| (handler.bind)(input))
            .map(|bound| Bound { recorded, ..bound })
            .map(|bound| if is_dry_run { without_effect(bound) } else { bound });
        let call = if handler.is_audited {
            master.begin_action(request.requester, &action, resources(master, bound.as_ref().ok()))
        } else {
            master.begin_read()
        };
        let result = match bound {
            Ok(bound) => execute(master, &call, request, (&action, handler), (&bound, references)).await,
            Err(error) => Err(error),
        };

        // Anyone can call an operation that requires no permission, so its failures are charged as rejections.
        if result.is_err() && !handler.requires_permission {
            call.reject();
        }
        let result = result.map_err(|error| {
            let own = self.codes.iter().find(|(generic, _)| *generic == error.code);
            Error { code: own.map_or(error.code, |(_, own)| *own), ..error }
        });
        call.end(result.as_ref().err().map(|error| error.code.json_name()));
        let mut output = result?;
        if let Output::Document(document) = &mut output {
            for table in &self.recorded_fields {
                table.restore(&snapshot(master), name, document)?;
            }
            validate::output(&self.schema, schema, |_, _| false, document)?;
        }
        Ok(output)
    }

    /// Refuses a large input before its resources are derived, if no policy could allow the action.
    async fn screen(
        &self,
        master: &MasterContext,
        requester: &Requester,
        (action, handler): (&str, &Handler),
        size_bytes: usize,
    ) -> Result<(), Error> {
        if size_bytes <= EARLY_REFUSAL_BYTES || !handler.requires_permission || self.has_resource_policies {
            return Ok(());
        }
        let authorizer = Authorizer::load(master, requester).await;
        authorizer.and_then(|authorizer| authorizer.require_any_allow(action)).map_err(from_operation)
    }

    fn not_implemented(&self, operation: &str) -> Error {
        let service = self.schema.signing_name();
        let version = self.schema.version();
        let message = match self.schema.operation(operation) {
            Some(_) => format!(
                "The operation {operation} of the service '{service}' is not supported by this server."
            ),
            None => format!("Could not find operation {} for version {version}", shorten(operation)),
        };
        Error::new(Code::UnknownOperation, message)
    }

    fn validate(&self, schema: &OperationSchema, handler: &Handler, input: &Value) -> Result<(), Error> {
        validate::input(&self.schema, schema, &handler.fields, input, Code::Validation)?;
        // A member from a newer model may restrict what the call does, so it is not ignored either.
        let unknown = match schema.input {
            Some(shape) => supported::unknown_members(&self.schema, shape, input).into_iter().next(),
            None => input
                .as_object()
                .and_then(|members| members.keys().next())
                .map(|name| shorten(name).to_owned()),
        };
        unknown
            .map_or(Ok(()), |path| Err(Error::invalid(supported::UnsupportedField::Field(path).to_string())))
    }
}

/// Keeps the authorization of a call and replaces the operation with the response to a dry run.
fn without_effect(bound: Bound) -> Bound {
    let error = || Error::new(DRY_RUN, "Request would have succeeded, but DryRun flag is set.");
    Bound { run: Run::Query(Box::new(move |_| Err(error()))), ..bound }
}

/// Returns the ARNs for the audit record. No other part of the input reaches the audit trail.
fn resources(master: &MasterContext, bound: Option<&Bound>) -> Vec<String> {
    let Some(bound) = bound else { return Vec::new() };
    let required = (bound.access)(&snapshot(master)).unwrap_or_default();
    let mut arns: Vec<String> = required.iter().filter_map(Access::shown).collect();
    arns.dedup();
    arns
}

/// Authorizes a call against the local state. Only this check can wait for a costly evaluation.
async fn admit(
    master: &MasterContext,
    authorizer: &Authorizer<'_>,
    action: &str,
    (bound, mut references): (&Bound, BTreeSet<String>),
) -> Result<(), Error> {
    let own = requests(authorizer, action, (bound.access)(&snapshot(master)))?;
    for arn in own.iter().filter_map(|request| request.resource.as_ref()) {
        references.remove(arn);
    }
    let first = own.first().filter(|_| authorizer.has_deny()).cloned();
    authorizer.check(own).await.map_err(from_operation)?;

    if !authorizer.has_deny() {
        return Ok(());
    }
    if references.len() > REFERENCES_MAX {
        return Err(Error::invalid(format!(
            "A request cannot refer to more than {REFERENCES_MAX} resources."
        )));
    }
    let referred = authorizer.reference_requests(action, first.as_ref(), &references);
    authorizer.check(referred).await.map_err(from_operation)
}

async fn execute(
    master: &MasterContext,
    call: &Call,
    request: Request<'_>,
    (action, handler): (&str, &Handler),
    (bound, references): (&Bound, BTreeSet<String>),
) -> Result<Output, Error> {
    let authorizer = if handler.requires_permission {
        Some(call.authorizer(request.requester).await.map_err(from_operation)?)
    } else {
        None
    };
    let check = |view: &View<'_>| match &authorizer {
        Some(authorizer) => authorizer
            .check_again(requests(authorizer, action, (bound.access)(view))?)
            .map_err(from_operation),
        None => Ok(()),
    };
    // A call is denied before it is admitted, so that denials count against the caller's audit budget. Loading
    // a restricted caller's authorizer included a read barrier. Only a resource's own policy can refuse the
    // query of any other caller, and the check on its snapshot covers that.
    if let Some(authorizer) = &authorizer
        && (authorizer.is_restricted() || !matches!(bound.run, Run::Query(_)))
    {
        admit(master, authorizer, action, (bound, references)).await?;
    }
    let caller = barque_context::Caller { principal: request.caller.arn.clone() };
    let mut output = call
        .execute(async {
            match &bound.run {
                Run::Query(run) => {
                    read(master, Consistency::Linearizable, |view| check(view).and_then(|()| run(view))).await
                }
                // The check is repeated in the transaction, so that the tags it read cannot change before the commit.
                Run::Mutation(run) => {
                    let mutation = |tx: &mut Transaction<'_>| {
                        check(tx)?;
                        let output = run(tx, request.caller)?;
                        bound.recorded.iter().try_for_each(|recorded| recorded.store(tx)).map(|()| output)
                    };
                    transact(master, &caller, mutation).await
                }
                Run::Action(run) => {
                    let caller = request.caller.clone();
                    let requester = request.requester.clone();
                    let services = request.services.clone();
                    let recorded = bound.recorded.clone();
                    run(Context { master: master.clone(), services, caller, requester, recorded }).await
                }
            }
        })
        .await?;

    if let (Some(authorizer), Output::Document(document)) = (&authorizer, &mut output)
        && authorizer.has_deny()
        && !handler.is_audited
        && listed::is_list(&requests(authorizer, action, (bound.access)(&snapshot(master)))?)
    {
        listed::remove_denied(authorizer, master.scope(), action, document).await?;
    }
    Ok(output)
}
