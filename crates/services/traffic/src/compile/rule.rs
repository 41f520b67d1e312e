//! Converts a stored rule to the proxy's form.

use barque_proxy_api as api;
use barque_routing::elb;

/// AWS's duration of group stickiness, for an action that specifies none.
const STICKINESS_DURATION_S: u32 = 3600;

pub(super) fn compile(rule: elb::Rule) -> api::Rule {
    api::Rule {
        priority: rule.priority,
        conditions: rule.conditions.into_iter().map(condition).collect(),
        action: rule.action.map(action),
    }
}

fn condition(condition: elb::Condition) -> api::Condition {
    let field = match condition.field() {
        elb::Field::Unspecified => api::Field::Unspecified,
        elb::Field::HostHeader => api::Field::HostHeader,
        elb::Field::PathPattern => api::Field::PathPattern,
        elb::Field::HttpHeader => api::Field::HttpHeader,
        elb::Field::HttpRequestMethod => api::Field::HttpRequestMethod,
        elb::Field::QueryString => api::Field::QueryString,
        elb::Field::SourceIp => api::Field::SourceIp,
    };
    let pairs =
        condition.query_pairs.into_iter().map(|elb::QueryPair { key, value }| api::QueryPair { key, value });
    api::Condition {
        field: field.into(),
        values: condition.values,
        header_name: condition.header_name,
        query_pairs: pairs.collect(),
        regex_values: condition.regex_values,
    }
}

fn action(action: elb::Action) -> api::rule::Action {
    match action {
        elb::Action::Forward(forward) => {
            let group =
                |elb::WeightedGroup { target_group, weight }| api::WeightedGroup { target_group, weight };
            let stickiness_duration_s = match (forward.is_sticky, forward.stickiness_duration_s) {
                (false, _) => 0,
                (true, 0) => STICKINESS_DURATION_S,
                (true, duration_s) => duration_s,
            };
            let groups = forward.groups.into_iter().map(group).collect();
            api::rule::Action::Forward(api::Forward { groups, stickiness_duration_s })
        }
        elb::Action::Redirect(elb::Redirect { protocol, host, port, path, query, status }) => {
            api::rule::Action::Redirect(api::Redirect { protocol, host, port, path, query, status })
        }
        elb::Action::FixedResponse(elb::FixedResponse { status, content_type, body }) => {
            api::rule::Action::FixedResponse(api::FixedResponse { status, content_type, body })
        }
    }
}
