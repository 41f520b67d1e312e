//! Counters of nodes and target groups.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

macro_rules! metrics {
    ($($variant:ident => $name:literal,)*) => {
        /// A counter, with the name of the corresponding CloudWatch metric.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Metric {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }
        const NAMES: &[&str] = &[$($name,)*];
    };
}

metrics! {
    RequestCount => "RequestCount",
    NewConnectionCount => "NewConnectionCount",
    NewFlowCount => "NewFlowCount",
    RejectedConnectionCount => "RejectedConnectionCount",
    ProcessedBytes => "ProcessedBytes",
    ClientTlsNegotiationErrorCount => "ClientTLSNegotiationErrorCount",
    TargetConnectionErrorCount => "TargetConnectionErrorCount",
    TargetResponseTimeMicroseconds => "TargetResponseTimeMicroseconds",
    Elb3xx => "HTTPCode_ELB_3XX_Count",
    Elb4xx => "HTTPCode_ELB_4XX_Count",
    Elb5xx => "HTTPCode_ELB_5XX_Count",
    Target2xx => "HTTPCode_Target_2XX_Count",
    Target3xx => "HTTPCode_Target_3XX_Count",
    Target4xx => "HTTPCode_Target_4XX_Count",
    Target5xx => "HTTPCode_Target_5XX_Count",
}

impl Metric {
    /// Returns the counter of responses with a status, by whether a target or the load balancer produced them.
    pub(crate) fn of_status(status: u16, is_from_target: bool) -> Option<Self> {
        match (status / 100, is_from_target) {
            (2, true) => Some(Self::Target2xx),
            (3, true) => Some(Self::Target3xx),
            (4, true) => Some(Self::Target4xx),
            (5, true) => Some(Self::Target5xx),
            (3, false) => Some(Self::Elb3xx),
            (4, false) => Some(Self::Elb4xx),
            (5, false) => Some(Self::Elb5xx),
            _ => None,
        }
    }
}

/// One total for each [`Metric`].
#[derive(Debug, Default)]
pub struct Counters([AtomicU64; NAMES.len()]);

impl Counters {
    /// Adds to a counter.
    pub fn add(&self, metric: Metric, amount: u64) {
        self.0[metric as usize].fetch_add(amount, Relaxed);
    }

    /// Returns the counters that are not zero, by name.
    #[must_use]
    pub fn snapshot(&self) -> BTreeMap<String, u64> {
        let totals = NAMES.iter().zip(&self.0).map(|(name, total)| (name, total.load(Relaxed)));
        totals.filter(|(_, total)| *total > 0).map(|(name, total)| ((*name).to_owned(), total)).collect()
    }
}
