//! Metrics and their points.

use barque_service_kit::Error;

use crate::statistics::Statistics;
use crate::stored::Metric;

/// The prefix of the namespaces that only Barque publishes to.
pub const BUILT_IN_PREFIX: &str = "AWS/";
/// Maximum size of a metric's namespace, name and dimensions together. It bounds the memory of the series.
const ID_BYTES_MAX: usize = 2048;
const NAME_BYTES_MAX: usize = 255;
const DIMENSIONS_MAX: usize = 30;

impl Metric {
    /// Creates a metric. Dimensions are pairs of a name and a value, in any order.
    pub fn new<N: Into<String>, V: Into<String>>(
        namespace: impl Into<String>,
        name: impl Into<String>,
        dimensions: impl IntoIterator<Item = (N, V)>,
    ) -> Self {
        let dimensions = dimensions.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        Self { namespace: namespace.into(), name: name.into(), dimensions }
    }

    /// Returns the stored ID: the namespace, the name, and each dimension's name and value, one per line.
    #[must_use]
    pub fn id(&self) -> String {
        self.parts().flat_map(|part| [part.as_str(), "\n"]).collect()
    }

    /// Reverses [`Metric::id`].
    #[must_use]
    pub fn from_id(id: &str) -> Self {
        let mut parts = id.split_terminator('\n');
        let namespace = parts.next().unwrap_or_default();
        let name = parts.next().unwrap_or_default();
        Self::new(namespace, name, std::iter::from_fn(|| parts.next().zip(parts.next())))
    }

    /// Checks that the metric can be stored.
    ///
    /// # Errors
    ///
    /// Returns a validation error for a blank part, a control character, or an exceeded size limit.
    pub fn validate(&self) -> Result<(), Error> {
        if self.parts().any(|part| part.trim().is_empty() || part.contains(char::is_control)) {
            return Err(Error::invalid(
                "The namespace, name and dimensions of a metric must not be blank or contain control characters.",
            ));
        }
        if self.namespace.len().max(self.name.len()) > NAME_BYTES_MAX
            || self.dimensions.len() > DIMENSIONS_MAX
            || self.parts().map(|part| part.len() + 1).sum::<usize>() > ID_BYTES_MAX
        {
            return Err(Error::invalid(format!(
                "A metric can have a namespace and a name of {NAME_BYTES_MAX} bytes each, {DIMENSIONS_MAX} \
                 dimensions, and {ID_BYTES_MAX} bytes in total."
            )));
        }
        Ok(())
    }

    fn parts(&self) -> impl Iterator<Item = &String> {
        let dimensions = self.dimensions.iter().flat_map(|(name, value)| [name, value]);
        [&self.namespace, &self.name].into_iter().chain(dimensions)
    }
}

/// Values of a metric at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct Point {
    /// The metric.
    pub metric: Metric,
    /// The time, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// A `StandardUnit`, such as `Percent`.
    pub unit: String,
    /// Whether the time is rounded down to the second instead of the minute.
    pub is_high_resolution: bool,
    /// The values.
    pub statistics: Statistics,
}

impl Point {
    /// Creates a point with one value, standard resolution and the unit `None`.
    #[must_use]
    pub fn new(metric: Metric, at_ms: u64, value: f64) -> Self {
        Self::with_statistics(metric, at_ms, Statistics::summary(1.0, value, value, value))
    }

    /// Like [`Point::new`], with several values.
    #[must_use]
    pub fn with_statistics(metric: Metric, at_ms: u64, statistics: Statistics) -> Self {
        Self { metric, at_ms, unit: "None".to_owned(), is_high_resolution: false, statistics }
    }

    /// Sets the unit.
    #[must_use]
    pub fn unit(self, unit: impl Into<String>) -> Self {
        Self { unit: unit.into(), ..self }
    }

    /// Stores the point per second.
    #[must_use]
    pub fn high_resolution(self) -> Self {
        Self { is_high_resolution: true, ..self }
    }
}
