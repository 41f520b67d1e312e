//! Event buses.

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_model::Scope;
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{
    Access, Caller, Error, Mutation, Page, Query, Resource as _, Transaction, View, tags,
};

use crate::resource::{self, BUS_INDEX, DEFAULT, optional};
use crate::shapes::{self, code, op};
use crate::stored::{EventBus, Rule};
use crate::tagging;

/// Returns the name of the bus that a name or an ARN denotes. The ARN of another account or region names no bus.
pub(crate) fn name<'a>(scope: &Scope, reference: Option<&'a str>) -> &'a str {
    let reference = reference.unwrap_or(DEFAULT);
    let resource = resource::parse_arn(scope, "events", reference);
    resource.and_then(|resource| resource.strip_prefix("event-bus/")).unwrap_or(reference)
}

pub(crate) fn arn(scope: &Scope, name: &str) -> String {
    resource::arn(scope, "events", &format!("event-bus/{name}"))
}

pub(crate) fn find(view: &View<'_>, name: &str) -> Result<EventBus, Error> {
    let default = || (name == DEFAULT).then(|| EventBus { name: DEFAULT.to_owned(), ..EventBus::default() });
    let found = view.get::<EventBus>(name)?.map(|bus| bus.value).or_else(default);
    found.ok_or_else(|| Error::new(code::RESOURCE_NOT_FOUND, format!("Event bus {name} does not exist.")))
}

pub(crate) fn access(view: &View<'_>, reference: Option<&str>) -> Result<Access, Error> {
    let name = name(view.scope(), reference);
    Ok(Access::on(arn(view.scope(), name)).resource_tags(tags::of::<EventBus>(view, name)?))
}

const NOT_LOGGED: &str = "The bus writes no log.";

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: EventBus::KIND,
    id: |view, bus| Some(name(view.scope(), bus["Name"].as_str()).to_owned()),
    fields: &[Field::new("LogConfig.IncludeDetail", NOT_LOGGED), Field::new("LogConfig.Level", NOT_LOGGED)],
    written_by: &["CreateEventBus", "UpdateEventBus"],
    returned_by: &[("DescribeEventBus", ""), ("UpdateEventBus", "")],
};

fn time(at_ms: u64) -> Option<Timestamp> {
    (at_ms > 0).then(|| Timestamp::from_ms(at_ms))
}

impl Mutation for op::CreateEventBus {
    const FIELDS: &'static [&'static str] = &["Name", "Description", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(tagging::on_create(access(view, Some(&input.name))?, input.tags.as_deref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.name;
        if name.contains('/') {
            return Err(Error::invalid("The name of an event bus must not contain '/'."));
        }
        if name == DEFAULT || tx.get::<EventBus>(name)?.is_some() {
            return Err(Error::new(
                code::RESOURCE_ALREADY_EXISTS,
                format!("Event bus {name} already exists."),
            ));
        }
        let description = input.description.clone().unwrap_or_default();
        let now_ms = tx.now().0;
        tx.put(&EventBus { name: name.clone(), description, created_at_ms: now_ms, modified_at_ms: now_ms })?;
        tags::add::<EventBus>(tx, name, tagging::from_shapes(input.tags.as_deref()))?;
        Ok(shapes::CreateEventBusResponse {
            event_bus_arn: Some(arn(tx.scope(), name)),
            description: input.description.clone(),
            ..Default::default()
        })
    }
}

impl Mutation for op::UpdateEventBus {
    const FIELDS: &'static [&'static str] = &["Name", "Description"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.name.as_deref())?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let bus = find(tx, name(tx.scope(), input.name.as_deref()))?;
        let bus = EventBus {
            description: input.description.clone().unwrap_or_default(),
            modified_at_ms: tx.now().0,
            ..bus
        };
        tx.put(&bus)?;
        Ok(shapes::UpdateEventBusResponse {
            arn: Some(arn(tx.scope(), &bus.name)),
            description: optional(&bus.description),
            name: Some(bus.name),
            ..Default::default()
        })
    }
}

impl Mutation for op::DeleteEventBus {
    const FIELDS: &'static [&'static str] = &["Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, Some(&input.name))?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        if input.name == DEFAULT {
            return Err(Error::invalid("Cannot delete event bus default."));
        }
        if tx.count::<Rule>(BUS_INDEX, &input.name, 1) > 0 {
            return Err(Error::invalid("The event bus cannot be deleted, because it has rules."));
        }
        tx.delete::<EventBus>(&input.name)?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeEventBus {
    const FIELDS: &'static [&'static str] = &["Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.name.as_deref())?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let bus = find(view, name(view.scope(), input.name.as_deref()))?;
        Ok(shapes::DescribeEventBusResponse {
            arn: Some(arn(view.scope(), &bus.name)),
            description: optional(&bus.description),
            creation_time: time(bus.created_at_ms),
            last_modified_time: time(bus.modified_at_ms),
            name: Some(bus.name),
            ..Default::default()
        })
    }
}

impl Query for op::ListEventBuses {
    const FIELDS: &'static [&'static str] = &["NamePrefix", "NextToken", "Limit"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = Page::new("event-buses", input.next_token.as_deref(), input.limit.unwrap_or(100))?;
        let mut buses = std::collections::BTreeMap::from([(DEFAULT.to_owned(), find(view, DEFAULT)?)]);
        for bus in view.list::<EventBus>("", None) {
            let bus = bus?.value;
            buses.insert(bus.name.clone(), bus);
        }
        buses.retain(|name, _| name.starts_with(input.name_prefix.as_deref().unwrap_or_default()));
        let (buses, next_token) = page.fill(buses.into_iter().map(|(name, bus)| {
            let shape = shapes::EventBus {
                arn: Some(arn(view.scope(), &name)),
                description: optional(&bus.description),
                creation_time: time(bus.created_at_ms),
                last_modified_time: time(bus.modified_at_ms),
                name: Some(bus.name),
                ..Default::default()
            };
            Ok((name, shape))
        }))?;
        Ok(shapes::ListEventBusesResponse { event_buses: Some(buses), next_token })
    }
}
