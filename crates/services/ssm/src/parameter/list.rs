//! Lists parameters by path or by filter.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Error, Page, Query, Resource, Stored, View};

use super::{DATA_TYPE, arn, find_version, is_word, non_empty, to_shape, without_root};
use crate::shapes::{
    DescribeParametersRequest, DescribeParametersResult, GetParametersByPathRequest,
    GetParametersByPathResult, ParameterMetadata, ParameterStringFilter, ParameterTier, ParameterType,
    ParametersFilterKey, code, op,
};
use crate::stored::{Parameter, ParameterVersion};

const PAGE_SIZE: i32 = 10;
/// The filter keys of each operation. `tag:` stands for `tag:KEY`.
const BY_PATH_KEYS: &[&str] = &["Type", "KeyId", "Label"];
const DESCRIBE_KEYS: &[&str] = &["Path", "Name", "Type", "KeyId", "Tier", "DataType", "tag:"];
/// Maximum filters per request, which bounds the work per parameter: every key once, and one for each tag.
const FILTERS_MAX: usize = 56;

/// A validated filter, which a parameter passes if it matches any of the values.
struct Filter<'a> {
    key: &'a str,
    option: &'a str,
    values: &'a [String],
}

/// Returns the prefix of the IDs below a path.
fn parse_path(path: &str) -> Result<String, Error> {
    let path = path.trim_matches(' ');
    let levels = path.strip_prefix('/').map(|levels| levels.strip_suffix('/').unwrap_or(levels));
    match levels {
        _ if path == "/" => Ok(String::new()),
        Some(levels) if levels.split('/').all(is_word) => Ok(format!("{levels}/")),
        Some(_) | None => Err(Error::invalid(
            "The parameter doesn't meet the parameter name requirements. The parameter name must begin with a \
             forward slash \"/\". It must use only letters, numbers, or the following symbols: . (period), - \
             (hyphen), _ (underscore).",
        )),
    }
}

fn is_below(id: &str, prefix: &str, is_recursive: bool) -> bool {
    id.strip_prefix(prefix).is_some_and(|rest| is_recursive || !rest.contains('/'))
}

fn parse_filters<'a>(filters: &'a [ParameterStringFilter], keys: &[&str]) -> Result<Vec<Filter<'a>>, Error> {
    if filters.len() > FILTERS_MAX {
        return Err(Error::invalid(format!("A request can contain at most {FILTERS_MAX} filters.")));
    }
    let mut parsed: Vec<Filter<'a>> = Vec::new();
    for filter in filters {
        let key = filter.key.as_str();
        let values = filter.values.as_deref().unwrap_or_default();
        let class = if key.starts_with("tag:") { "tag:" } else { key };
        if !keys.contains(&class) {
            let message = format!(
                "The following filter key is not valid: {key}. Valid filter keys include: [{}].",
                keys.join(", ")
            );
            return Err(Error::new(code::INVALID_FILTER_KEY, message));
        }
        if parsed.iter().any(|other| other.key == key) {
            let message = format!(
                "The following filter is duplicated in the request: {key}. A request can contain only one \
                 occurrence of a specific filter."
            );
            return Err(Error::new(code::INVALID_FILTER_KEY, message));
        }
        // The first option is the default.
        let options: &[&str] = match key {
            "Path" => &["OneLevel", "Recursive"],
            "Name" => &["Equals", "BeginsWith", "Contains"],
            "Label" => &["Equals"],
            _ => &["Equals", "BeginsWith"],
        };
        let option = filter.option.as_deref().unwrap_or(options[0]);
        if !options.contains(&option) {
            let message = format!(
                "The following filter option is not valid: {option}. Valid options include: [{}].",
                options.join(", ")
            );
            return Err(Error::new(code::INVALID_FILTER_OPTION, message));
        }
        let filter = Filter { key, option, values };
        filter.check_values()?;
        parsed.push(filter);
    }
    Ok(parsed)
}

impl Filter<'_> {
    fn check_values(&self) -> Result<(), Error> {
        let Self { key, option, values } = *self;
        // A tag filter without values selects the parameters that have the tag.
        if values.is_empty() && !key.starts_with("tag:") {
            let message = format!("The following filter values are missing : null for filter key {key}.");
            return Err(Error::new(code::INVALID_FILTER_VALUE, message));
        }
        for value in values {
            let is_valid = match (key, option) {
                ("Path", _) => parse_path(value).map(|_| true)?,
                ("Type", "Equals") => ParameterType::parse(value).is_some(),
                ("Tier", "Equals") => ParameterTier::parse(value).is_some(),
                _ => true,
            };
            if !is_valid {
                let message = format!("The following filter value is not valid: {value}.");
                return Err(Error::new(code::INVALID_FILTER_VALUE, message));
            }
        }
        Ok(())
    }

    fn compare(&self, actual: &str, value: &str) -> bool {
        match self.option {
            "BeginsWith" => actual.starts_with(value),
            "Contains" => actual.contains(value),
            _ => actual == value,
        }
    }

    fn matches(&self, actual: &str) -> bool {
        self.values.is_empty() || self.values.iter().any(|value| self.compare(actual, value))
    }

    /// Applies the filter if it concerns the parameter as a whole.
    fn accepts(&self, parameter: &Stored<Parameter>) -> bool {
        let id = without_root(&parameter.name);
        let mut values = self.values.iter();
        match (self.key, self.key.strip_prefix("tag:")) {
            (_, Some(key)) => parameter.tags.iter().any(|tag| tag.key == key && self.matches(&tag.value)),
            ("Name", _) if self.option == "Contains" => self.matches(&parameter.name),
            ("Name", _) => values.any(|value| self.compare(id, without_root(value))),
            ("Path", _) => values
                .flat_map(|path| parse_path(path))
                .any(|prefix| is_below(id, &prefix, self.option == "Recursive")),
            ("Label", _) => values.any(|label| parameter.labels.contains_key(label)),
            _ => true,
        }
    }

    /// Applies the filter if it concerns a version.
    fn accepts_version(&self, version: &ParameterVersion) -> bool {
        match self.key {
            "Type" => self.matches(&version.r#type),
            "KeyId" => version.key_id().is_some_and(|key_id| self.matches(&key_id)),
            "Tier" => self.matches(version.tier().as_str()),
            "DataType" => self.matches(DATA_TYPE),
            _ => true,
        }
    }
}

/// Returns the version that the filters select: the labeled one if they name a label, and otherwise the latest.
fn select(
    view: &View<'_>,
    parameter: &Stored<Parameter>,
    filters: &[Filter<'_>],
) -> Result<Option<Stored<ParameterVersion>>, Error> {
    if !filters.iter().all(|filter| filter.accepts(parameter)) {
        return Ok(None);
    }
    let mut labels = filters.iter().filter(|filter| filter.key == "Label").flat_map(|filter| filter.values);
    let number = labels.find_map(|label| parameter.labels.get(label)).unwrap_or(&parameter.latest_version);
    let version = find_version(view, parameter, *number)?;
    Ok(filters.iter().all(|filter| filter.accepts_version(&version)).then_some(version))
}

impl Query for op::GetParametersByPath {
    const FIELDS: &'static [&'static str] =
        &["Path", "Recursive", "ParameterFilters", "WithDecryption", "MaxResults", "NextToken"];

    /// As on AWS, permission on a path covers everything below it, even a parameter that a policy denies.
    fn access(view: &View<'_>, input: &GetParametersByPathRequest) -> Result<Vec<Access>, Error> {
        let prefix = parse_path(&input.path)?;
        let path = without_root(input.path.trim_matches(' '));
        // A path names the same parameters with and without a trailing slash.
        let other_spelling = path.strip_suffix('/').unwrap_or(&prefix);
        let access = Access::on(arn(view, path)).alias(arn(view, other_spelling));
        Ok(vec![access.key("ssm:Recursive", input.recursive == Some(true))])
    }

    fn run(view: &View<'_>, input: &GetParametersByPathRequest) -> Result<GetParametersByPathResult, Error> {
        let prefix = parse_path(&input.path)?;
        let filters = parse_filters(input.parameter_filters.as_deref().unwrap_or_default(), BY_PATH_KEYS)?;
        let size = input.max_results.unwrap_or(PAGE_SIZE);
        let page = Page::new(&format!("path {prefix}"), input.next_token.as_deref(), size)?;
        let (parameters, next_token) =
            page.collect(view.list::<Parameter>(&prefix, page.after()), |parameter| {
                if !is_below(&parameter.id(), &prefix, input.recursive == Some(true)) {
                    return Ok(None);
                }
                let version = select(view, parameter, &filters)?;
                version.map(|version| to_shape(view, parameter, &version, input.with_decryption)).transpose()
            })?;
        Ok(GetParametersByPathResult { parameters: Some(parameters), next_token })
    }
}

impl Query for op::DescribeParameters {
    const FIELDS: &'static [&'static str] = &["Filters", "ParameterFilters", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, _: &DescribeParametersRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![Access::on(view.scope().arn("ssm", "*"))])
    }

    fn run(view: &View<'_>, input: &DescribeParametersRequest) -> Result<DescribeParametersResult, Error> {
        let current = input.parameter_filters.as_deref().unwrap_or_default();
        let deprecated = input.filters.iter().flatten().map(|filter| ParameterStringFilter {
            key: filter.key.as_str().to_owned(),
            option: (filter.key == ParametersFilterKey::Name).then(|| "BeginsWith".to_owned()),
            values: Some(filter.values.clone()),
        });
        let deprecated: Vec<ParameterStringFilter> = deprecated.collect();
        if !current.is_empty() && !deprecated.is_empty() {
            return Err(Error::invalid(
                "You can use either Filters or ParameterFilters in a single request.",
            ));
        }
        let filters = parse_filters(if current.is_empty() { &deprecated } else { current }, DESCRIBE_KEYS)?;
        let page =
            Page::new("parameters", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        // Terraform describes each parameter by name, which must not scan all of them.
        let prefix = filters.iter().find_map(|filter| match (filter.key, filter.option, filter.values) {
            ("Name", "Equals" | "BeginsWith", [name]) => Some(without_root(name)),
            _ => None,
        });
        let candidates = view.list::<Parameter>(prefix.unwrap_or_default(), page.after());
        let (parameters, next_token) = page.collect(candidates, |parameter| {
            Ok(select(view, parameter, &filters)?.map(|version| ParameterMetadata {
                name: Some(parameter.name.clone()),
                arn: Some(arn(view, &version.parameter)),
                r#type: ParameterType::parse(&version.r#type),
                key_id: version.key_id(),
                last_modified_date: Some(Timestamp::from_ms(version.created_at_ms)),
                last_modified_user: Some(version.created_by.clone()),
                description: non_empty(&version.description),
                allowed_pattern: non_empty(&version.allowed_pattern),
                version: Some(version.number),
                tier: Some(version.tier()),
                policies: Some(Vec::new()),
                data_type: Some(DATA_TYPE.to_owned()),
            }))
        })?;
        Ok(DescribeParametersResult { parameters: Some(parameters), next_token })
    }
}
