//! The operations on metric filters.

use barque_aws_protocol::shape::Empty;
use barque_service_kit::{
    Access, Caller, Error, Mutation, Page, Query, Reference, Resource, Transaction, View,
};

use super::points::Compiled;
use crate::access::on_group;
use crate::long;
use crate::pattern::Pattern;
use crate::shapes::{
    self, DeleteMetricFilterRequest, DescribeMetricFiltersRequest, DescribeMetricFiltersResponse,
    MetricFilterMatchRecord, MetricTransformation, PutMetricFilterRequest, StandardUnit,
    TestMetricFilterRequest, TestMetricFilterResponse, op,
};
use crate::stored::{Group, MetricFilter};

const FILTERS_PER_GROUP_MAX: usize = 100;

impl Resource for MetricFilter {
    const KIND: &'static str = "logs:metric-filter";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        format!("{}/{}", self.group_uid, self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Group::key(&self.group))]
    }
}

impl Mutation for op::PutMetricFilter {
    const FIELDS: &'static [&'static str] =
        &["logGroupName", "filterName", "filterPattern", "metricTransformations"];

    fn access(view: &View<'_>, input: &PutMetricFilterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &PutMetricFilterRequest) -> Result<Empty, Error> {
        let [transformation] = input.metric_transformations.as_slice() else {
            return Err(Error::invalid("metricTransformations must have one element."));
        };
        let group = Group::find(tx, &input.log_group_name)?;
        let previous = tx.get::<MetricFilter>(&group.child_id(&input.filter_name))?;
        let filter = MetricFilter {
            group_uid: group.uid.clone(),
            group: group.name.clone(),
            name: input.filter_name.clone(),
            created_at_ms: previous.map_or(tx.now().0, |previous| previous.created_at_ms),
            pattern: input.filter_pattern.clone(),
            namespace: transformation.metric_namespace.clone(),
            metric: transformation.metric_name.clone(),
            value: transformation.metric_value.clone(),
            default_value: transformation.default_value.map(|value| value.to_string()).unwrap_or_default(),
            dimensions: transformation.dimensions.clone().unwrap_or_default(),
            unit: transformation.unit.map(StandardUnit::as_str).unwrap_or_default().to_owned(),
        };
        Compiled::new(&filter)?;
        super::put(tx, &group, &filter, FILTERS_PER_GROUP_MAX).map(|()| Empty {})
    }
}

impl Mutation for op::DeleteMetricFilter {
    const FIELDS: &'static [&'static str] = &["logGroupName", "filterName"];

    fn access(view: &View<'_>, input: &DeleteMetricFilterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, &input.log_group_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &DeleteMetricFilterRequest) -> Result<Empty, Error> {
        super::delete::<MetricFilter>(tx, &input.log_group_name, &input.filter_name).map(|()| Empty {})
    }
}

impl Query for op::DescribeMetricFilters {
    const FIELDS: &'static [&'static str] =
        &["logGroupName", "filterNamePrefix", "metricName", "metricNamespace", "limit", "nextToken"];

    fn access(view: &View<'_>, input: &DescribeMetricFiltersRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(view, input.log_group_name.as_deref().unwrap_or_default())?])
    }

    fn run(
        view: &View<'_>,
        input: &DescribeMetricFiltersRequest,
    ) -> Result<DescribeMetricFiltersResponse, Error> {
        if input.metric_name.is_some() != input.metric_namespace.is_some() {
            return Err(Error::invalid("Specify both metricName and metricNamespace, or neither."));
        }
        let group = input.log_group_name.as_ref().map(|name| Group::find(view, name)).transpose()?;
        let prefix =
            group.map(|group| group.child_id(input.filter_name_prefix.as_deref().unwrap_or_default()));
        let page = Page::new("metric filters", input.next_token.as_deref(), input.limit.unwrap_or(50))?;
        let filters = view.list::<MetricFilter>(&prefix.unwrap_or_default(), page.after());
        let metric = input.metric_namespace.as_ref().zip(input.metric_name.as_ref());
        let (filters, next_token) = page.collect(filters, |filter| {
            Ok(metric
                .is_none_or(|metric| metric == (&filter.namespace, &filter.metric))
                .then(|| describe(filter)))
        })?;
        Ok(DescribeMetricFiltersResponse { metric_filters: Some(filters), next_token })
    }
}

fn describe(filter: &MetricFilter) -> shapes::MetricFilter {
    let transformation = MetricTransformation {
        default_value: filter.default_value.parse().ok(),
        dimensions: Some(filter.dimensions.clone()).filter(|dimensions| !dimensions.is_empty()),
        metric_name: filter.metric.clone(),
        metric_namespace: filter.namespace.clone(),
        metric_value: filter.value.clone(),
        unit: StandardUnit::parse(&filter.unit),
    };
    shapes::MetricFilter {
        apply_on_transformed_logs: Some(false),
        creation_time: long(filter.created_at_ms),
        filter_name: Some(filter.name.clone()),
        filter_pattern: Some(filter.pattern.clone()),
        log_group_name: Some(filter.group.clone()),
        metric_transformations: Some(vec![transformation]),
        ..shapes::MetricFilter::default()
    }
}

impl Query for op::TestMetricFilter {
    const FIELDS: &'static [&'static str] = &["filterPattern", "logEventMessages"];

    fn access(_: &View<'_>, _: &TestMetricFilterRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &TestMetricFilterRequest) -> Result<TestMetricFilterResponse, Error> {
        let pattern = Pattern::parse(&input.filter_pattern)?;
        let matches = (1..).zip(&input.log_event_messages).filter_map(|(number, message)| {
            let extracted_values = Some(pattern.find(message)?.extracted());
            Some(MetricFilterMatchRecord {
                event_message: Some(message.clone()),
                event_number: Some(number),
                extracted_values,
            })
        });
        Ok(TestMetricFilterResponse { matches: Some(matches.collect()) })
    }
}
