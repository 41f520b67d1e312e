//! The operations on subscription filters. The destination is a Lambda function.

use barque_aws_protocol::shape::Empty;
use barque_context::Consistency;
use barque_context::access::Requester;
use barque_service_kit::{
    Access, Action, Caller, Code, Context, Error, Mutation, Page, Query, Reference, Resource, Transaction,
    View, read, transact,
};
use serde_json::json;

use crate::access::{arn, on_group};
use crate::long;
use crate::pattern::Pattern;
use crate::shapes::{
    DeleteSubscriptionFilterRequest, DescribeSubscriptionFiltersRequest, DescribeSubscriptionFiltersResponse,
    Distribution, PutSubscriptionFilterRequest, SubscriptionFilter, op,
};
use crate::stored::{Group, Subscription};

const SUBSCRIPTIONS_PER_GROUP_MAX: usize = 2;

impl Resource for Subscription {
    const KIND: &'static str = "logs:subscription-filter";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        format!("{}/{}", self.group_uid, self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Group::key(&self.group))]
    }
}

/// Returns the `aws:SourceArn` with which a group's subscriptions invoke their functions.
pub(super) fn source_arn(view: &View<'_>, group: &str) -> String {
    format!("{}:*", arn(view, group))
}

pub(crate) struct Subscriber;

impl Subscriber {
    /// Returns the service principal that may invoke the function. AWS has a global and a regional one.
    async fn principal(&self, context: &Context, function: &str, source_arn: &str) -> Result<String, Error> {
        let regional = format!("logs.{}.amazonaws.com", context.master.scope().region);
        for principal in ["logs.amazonaws.com".to_owned(), regional] {
            let requester = Requester::service(&principal, source_arn);
            let input = json!({"FunctionName": function, "InvocationType": "DryRun"});
            match context.services.invoke(&context.master, &requester, "lambda:Invoke", input).await {
                Ok(_) => return Ok(principal),
                Err(error) if error.code.is_fault() => return Err(Error::new(Code::Internal, error.message)),
                Err(error) if error.code == Code::Throttled => return Err(error),
                Err(_) => {}
            }
        }
        // Terraform retries on this text.
        Err(Error::invalid(
            "Could not execute the lambda function. Make sure you have given CloudWatch Logs permission to execute \
             your function.",
        ))
    }
}

impl Action<op::PutSubscriptionFilter> for Subscriber {
    const FIELDS: &'static [&'static str] =
        &["logGroupName", "filterName", "filterPattern", "destinationArn", "distribution"];

    fn access(view: &View<'_>, input: &PutSubscriptionFilterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    async fn run(&self, context: &Context, input: &PutSubscriptionFilterRequest) -> Result<Empty, Error> {
        let master = &context.master;
        let scope = context.master.scope();
        let name = &input.log_group_name;
        Pattern::parse(&input.filter_pattern)?;
        let prefix = scope.arn("lambda", "function:");
        let unsupported =
            || Error::invalid(format!("destinationArn must be a Lambda function: {prefix}NAME."));
        let function = input.destination_arn.strip_prefix(&prefix).ok_or_else(unsupported)?;
        if name.strip_prefix("/aws/lambda/") == function.split(':').next() {
            return Err(Error::invalid("A function cannot subscribe to its own log group."));
        }
        let source = |view: &View<'_>| Group::find(view, name).map(|_| source_arn(view, name));
        let source_arn = read(master, Consistency::Linearizable, source).await?;
        let principal = self.principal(context, &input.destination_arn, &source_arn).await?;
        transact(master, &barque_context::Caller { principal: context.caller.arn.clone() }, |tx| {
            let group = Group::find(tx, name)?;
            let previous = tx.get::<Subscription>(&group.child_id(&input.filter_name))?;
            let subscription = Subscription {
                group_uid: group.uid.clone(),
                group: name.clone(),
                name: input.filter_name.clone(),
                created_at_ms: previous.map_or(tx.now().0, |previous| previous.created_at_ms),
                pattern: input.filter_pattern.clone(),
                destination_arn: input.destination_arn.clone(),
                principal: principal.clone(),
                is_random: input.distribution == Some(Distribution::Random),
            };
            super::put(tx, &group, &subscription, SUBSCRIPTIONS_PER_GROUP_MAX).map(|()| Empty {})
        })
        .await
    }
}

impl Mutation for op::DeleteSubscriptionFilter {
    const FIELDS: &'static [&'static str] = &["logGroupName", "filterName"];

    fn access(view: &View<'_>, input: &DeleteSubscriptionFilterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteSubscriptionFilterRequest,
    ) -> Result<Empty, Error> {
        super::delete::<Subscription>(tx, &input.log_group_name, &input.filter_name).map(|()| Empty {})
    }
}

impl Query for op::DescribeSubscriptionFilters {
    const FIELDS: &'static [&'static str] = &["logGroupName", "filterNamePrefix", "limit", "nextToken"];

    fn access(view: &View<'_>, input: &DescribeSubscriptionFiltersRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(
        view: &View<'_>,
        input: &DescribeSubscriptionFiltersRequest,
    ) -> Result<DescribeSubscriptionFiltersResponse, Error> {
        let prefix = Group::find(view, &input.log_group_name)?
            .child_id(input.filter_name_prefix.as_deref().unwrap_or_default());
        let page = Page::new("subscription filters", input.next_token.as_deref(), input.limit.unwrap_or(50))?;
        let (filters, next_token) =
            page.collect(view.list::<Subscription>(&prefix, page.after()), |filter| {
                Ok(Some(SubscriptionFilter {
                    apply_on_transformed_logs: Some(false),
                    creation_time: long(filter.created_at_ms),
                    destination_arn: Some(filter.destination_arn.clone()),
                    distribution: Some(if filter.is_random {
                        Distribution::Random
                    } else {
                        Distribution::ByLogStream
                    }),
                    filter_name: Some(filter.name.clone()),
                    filter_pattern: Some(filter.pattern.clone()),
                    log_group_name: Some(filter.group.clone()),
                    ..SubscriptionFilter::default()
                }))
            })?;
        Ok(DescribeSubscriptionFiltersResponse { next_token, subscription_filters: Some(filters) })
    }
}
