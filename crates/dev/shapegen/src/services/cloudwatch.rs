//! CloudWatch metrics and alarms.

use super::{Service, Style};

pub(super) const SERVICE: Service = Service {
    name: "cloudwatch",
    table_path: "crates/services/cloudwatch/model/cloudwatch.json",
    rust_path: "crates/services/cloudwatch/src/shapes.rs",
    style: Style::Typed,
    served: &[
        "DeleteAlarms",
        "DeleteDashboards",
        "DescribeAlarmHistory",
        "DescribeAlarms",
        "DescribeAlarmsForMetric",
        "DisableAlarmActions",
        "EnableAlarmActions",
        "GetDashboard",
        "GetMetricData",
        "GetMetricStatistics",
        "ListDashboards",
        "ListMetrics",
        "ListTagsForResource",
        "PutCompositeAlarm",
        "PutDashboard",
        "PutMetricAlarm",
        "PutMetricData",
        "SetAlarmState",
        "TagResource",
        "UntagResource",
    ],
};
