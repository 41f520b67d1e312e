//! Dashboards, which are only recorded.

use crate::shapes::{DashboardEntry, code, op};
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};
use serde_json::{Value, json};

pub(crate) const DASHBOARD: RecordedKind =
    RecordedKind { name: "cloudwatch:dashboard", consequence: "Nothing displays the dashboard." };

const NAME_BYTES_MAX: usize = 255;
const PAGE_SIZE: i32 = 1000;

fn arn(view: &View<'_>, name: &str) -> String {
    view.scope().global_arn("cloudwatch", format_args!("dashboard/{name}"))
}

fn find(view: &View<'_>, name: &str) -> Result<Value, Error> {
    let message = || format!("Dashboard {} does not exist", shorten(name));
    DASHBOARD.get(view, name)?.ok_or_else(|| Error::new(code::DASHBOARD_NOT_FOUND_ERROR, message()))
}

impl Mutation for op::PutDashboard {
    const FIELDS: &'static [&'static str] = &["DashboardBody", "DashboardName"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Access::on(arn(view, &input.dashboard_name))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.dashboard_name;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            let message = "DashboardName must have 1 to 255 letters, digits, hyphens and underscores.";
            return Err(Error::new(code::INVALID_PARAMETER_VALUE, message));
        }
        if !serde_json::from_str::<Value>(&input.dashboard_body).is_ok_and(|body| body.is_object()) {
            return Err(Error::new(
                code::DASHBOARD_INVALID_INPUT_ERROR,
                "DashboardBody must be a JSON object.",
            ));
        }

        DASHBOARD.put(
            tx,
            name,
            &json!({"body": input.dashboard_body, "modified_at_ms": tx.now().0}),
            None,
        )?;
        Ok(Self::Output { dashboard_validation_messages: Some(Vec::new()) })
    }
}

impl Mutation for op::DeleteDashboards {
    const FIELDS: &'static [&'static str] = &["DashboardNames"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(input.dashboard_names.iter().map(|name| Access::on(arn(view, name))).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        for name in &input.dashboard_names {
            DASHBOARD.delete(tx, name)?;
        }
        Ok(Self::Output {})
    }
}

impl Query for op::GetDashboard {
    const FIELDS: &'static [&'static str] = &["DashboardName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Access::on(arn(view, &input.dashboard_name))])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.dashboard_name;
        Ok(Self::Output {
            dashboard_arn: Some(arn(view, name)),
            dashboard_body: find(view, name)?["body"].as_str().map(str::to_owned),
            dashboard_name: Some(name.clone()),
        })
    }
}

impl Query for op::ListDashboards {
    const FIELDS: &'static [&'static str] = &["DashboardNamePrefix", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let describe = |(name, dashboard): (String, Value)| {
            let entry = DashboardEntry {
                dashboard_arn: Some(arn(view, &name)),
                dashboard_name: Some(name.clone()),
                last_modified: dashboard["modified_at_ms"].as_u64().map(Timestamp::from_ms),
                size: dashboard["body"].as_str().and_then(|body| body.len().try_into().ok()),
            };
            Ok((name, entry))
        };

        let all = DASHBOARD.list(view, input.dashboard_name_prefix.as_deref().unwrap_or_default())?;
        let page = Page::new("dashboards", input.next_token.as_deref(), PAGE_SIZE)?;
        let (entries, next_token) = page.fill(all.into_iter().map(describe))?;
        Ok(Self::Output { dashboard_entries: Some(entries), next_token })
    }
}
