//! Operations: the records of changes, which clients poll.

use barque_aws_protocol::shape::Timestamp;
use barque_context::MasterContext;
use barque_routing::cloud_map::Operation;
use barque_service_kit::control::{Leader, Periodic, ProviderError, decodable};
use barque_service_kit::{Access, Error, Page, Query, Resource, Transaction, View, transact};

use crate::filter::Filter;
use crate::shapes::{
    self, GetOperationRequest, GetOperationResponse, ListOperationsRequest, ListOperationsResponse,
    OperationFilter, OperationFilterName, OperationStatus, OperationSummary, OperationType, code, op,
};
use crate::{PAGE_SIZE, non_empty, random_id};

/// The time for which an operation is kept.
const RETENTION_MS: u64 = 3_600_000;
/// The number of operations that one transaction deletes.
const PURGE_BATCH_MAX: usize = 1000;

/// Records a change to the resources in `targets`, and returns the operation's ID.
pub(crate) fn record(
    tx: &mut Transaction<'_>,
    kind: OperationType,
    targets: Operation,
) -> Result<String, Error> {
    let created_at_ms = tx.now().0;
    let id = format!("{created_at_ms:012x}-{}", random_id(tx));
    tx.put(&Operation { id: id.clone(), r#type: kind.as_str().to_owned(), created_at_ms, ..targets })?;
    Ok(id)
}

impl Query for op::GetOperation {
    const FIELDS: &'static [&'static str] = &["OperationId"];

    fn access(_: &View<'_>, _: &GetOperationRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &GetOperationRequest) -> Result<GetOperationResponse, Error> {
        let id = &input.operation_id;
        let not_found =
            || Error::new(code::OPERATION_NOT_FOUND, format!("No operation exists with the ID {id}."));
        let found = view.get::<Operation>(id)?.ok_or_else(not_found)?.value;
        let targets =
            [("NAMESPACE", &found.namespace), ("SERVICE", &found.service), ("INSTANCE", &found.instance)];
        let targets = targets.into_iter().filter_map(|(kind, id)| Some((kind.to_owned(), non_empty(id)?)));
        let operation = shapes::Operation {
            id: Some(found.id.clone()),
            owner_account: Some(view.scope().account.clone()),
            r#type: OperationType::parse(&found.r#type),
            status: Some(OperationStatus::Success),
            create_date: Some(Timestamp::from_ms(found.created_at_ms)),
            update_date: Some(Timestamp::from_ms(found.created_at_ms)),
            targets: Some(targets.collect()),
            ..Default::default()
        };
        Ok(GetOperationResponse { operation: Some(operation) })
    }
}

impl Query for op::ListOperations {
    const FIELDS: &'static [&'static str] = &["Filters", "MaxResults", "NextToken"];

    fn access(_: &View<'_>, _: &ListOperationsRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &ListOperationsRequest) -> Result<ListOperationsResponse, Error> {
        let filters = input.filters.iter().flatten();
        let filters =
            filters.map(|OperationFilter { name, condition, values }| Filter::new(*name, *condition, values));
        let filters = filters.collect::<Result<Vec<_>, _>>()?;
        let page =
            Page::new("operations", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (operations, next_token) =
            page.collect(view.list::<Operation>("", page.after()), |operation| {
                let is_listed = filters.iter().all(|filter| match filter.name {
                    OperationFilterName::NamespaceId => filter.matches(&operation.namespace),
                    OperationFilterName::ServiceId => filter.matches(&operation.service),
                    OperationFilterName::Status => filter.matches(OperationStatus::Success.as_str()),
                    OperationFilterName::Type => filter.matches(&operation.r#type),
                    OperationFilterName::UpdateDate => {
                        filter.matches(&(operation.created_at_ms / 1000).to_string())
                    }
                });
                let summary = OperationSummary {
                    id: Some(operation.id.clone()),
                    status: Some(OperationStatus::Success),
                };
                Ok(is_listed.then_some(summary))
            })?;
        Ok(ListOperationsResponse { operations: Some(operations), next_token })
    }
}

/// Deletes some of the operations that are more than an hour old. Returns whether there were any.
///
/// # Errors
///
/// Returns an error if an operation cannot be decoded or the commit fails.
pub async fn purge_operations(master: &MasterContext, now_ms: u64) -> Result<bool, Error> {
    // The list is read outside the transaction, which would otherwise conflict with every new operation.
    let expired = barque_service_kit::read(master, barque_context::Consistency::Linearizable, |view| {
        let oldest = view.list::<Operation>("", None).filter_map(decodable).take(PURGE_BATCH_MAX);
        let expired =
            oldest.filter(|operation| operation.created_at_ms.saturating_add(RETENTION_MS) < now_ms);
        Ok::<Vec<String>, Error>(expired.map(|operation| operation.value.id).collect())
    })
    .await?;
    let caller = barque_context::Caller { principal: "barque:cloud-map".to_owned() };
    transact(master, &caller, |tx| {
        expired.iter().try_for_each(|id| tx.delete::<Operation>(id).map(drop))?;
        Ok(!expired.is_empty())
    })
    .await
}

/// Purges old operations.
pub(crate) struct Purger(pub(crate) MasterContext);

impl Periodic for Purger {
    type Memory = ();

    const INTERVAL_MS: u64 = 60_000;
    const KINDS: &'static [&'static str] = &[Operation::KIND];

    fn name(&self) -> &'static str {
        "cloud-map-operations"
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        while purge_operations(&self.0, leader.now().0).await? {}
        Ok(())
    }
}
