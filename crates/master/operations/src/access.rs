//! Who may do what: every call of every surface is asked here before anything is done.
//!
//! ```text
//! surface: Asker, Rule (what the call does, and in which fields it says to what), input
//!     '--> questions: an action, a resource, what is known of the call   [`question`], names by [`resource`]
//!             '--> rights of the user: his policies, read once a change  [`rights`]
//! ```
//!
//! Nothing but the [`Principal`] says whose policies count. An operator who gets his first policy is bound by it at each master as soon
//! as that has applied it; whoever is bound already is judged by what all masters know.

mod question;
mod resource;
mod rights;
pub(crate) mod role;
mod rule;

pub use barque_policy::Fact;
pub use rule::{Effect, Field, Noun, Reading, Rule, Vocabulary};

use crate::error::{ErrorKind, OperationError};
use crate::{Consistency, Operations, role_session};
use barque_identity::Sealer;
use barque_model::{Scope, UserName};
use barque_policy::{Decision, Facts};
use barque_replica::wall_clock;
use barque_state::{Command, State};
use question::{Question, questions};
use rights::{KnownRights, Policies};
use serde_json::Value;
use std::net::IpAddr;
use std::time::Duration;

/// Whoever may do this may do everything soon.
const WRITES_POLICIES: &str = "iam:CreatePolicyVersion";
/// How often it is asked whether what goes on may still be.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Whose rights count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// The account itself: everything.
    Root,
    /// A user, by his access key: what his policies allow, and nothing without one.
    User(UserName),
    /// An operator, by his certificate: what the user of his name may do, once that has had a policy; everything until then.
    Operator(String),
    /// A task, by the role that it was given: what the policies of the user of the role's name allow, and nothing without one.
    Role {
        /// Name of the role, and of that user.
        name: UserName,
        /// Id of the task.
        session: String,
    },
}

/// Who asks, and how.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asker {
    /// Who.
    pub principal: Principal,
    /// The access key by which he is known, if he is known by one.
    pub access_key_id: Option<String>,
    /// From where, if that is known.
    pub source: Option<IpAddr>,
    /// Whether nobody can listen.
    pub is_tls: bool,
}

/// A call, as its surface describes it.
#[derive(Debug, Clone, Copy)]
pub struct Attempt<'a> {
    /// Who makes it.
    pub asker: &'a Asker,
    /// What it does.
    pub rule: &'a Rule,
    /// How the surface writes things down.
    pub vocabulary: &'a Vocabulary,
    /// What it was given.
    pub input: &'a Value,
}

impl Principal {
    /// His ARN, as it stands in the log.
    #[must_use]
    pub fn arn(&self, scope: &Scope) -> String {
        let account = &scope.account;
        match self {
            Self::Root => format!("arn:aws:iam::{account}:root"),
            Self::User(name) => format!("arn:aws:iam::{account}:user/{name}"),
            Self::Operator(name) => format!("arn:aws:iam::{account}:user/{name}"),
            Self::Role { name, session } => format!("arn:aws:sts::{account}:assumed-role/{name}/{session}"),
        }
    }

    /// The user whose policies count. `None`: he may do everything.
    fn limited_by(&self, state: &State) -> Option<UserName> {
        match self {
            Self::Root => None,
            Self::User(name) | Self::Role { name, .. } => Some(name.clone()),
            Self::Operator(name) => {
                let name = UserName::new(name).ok()?;
                state.user(&name).is_some_and(|user| user.is_limited).then_some(name)
            }
        }
    }
}

impl Asker {
    /// Whether that by which he is known still counts. Certificates are looked at where they are shown.
    fn is_known(&self, state: &State) -> bool {
        match &self.principal {
            Principal::Root | Principal::Operator(_) => true,
            Principal::User(name) => self.access_key_id.as_ref().is_none_or(|id| {
                state.access_key(id).is_some_and(|(user, key)| key.is_active && user.name == *name)
            }),
            Principal::Role { session, .. } => role_session::goes_on(state, session) == Some(true),
        }
    }
}

/// What is kept to answer these questions.
#[derive(Default)]
pub(crate) struct Access {
    rights: KnownRights,
    pub(crate) sealer: Option<Sealer>,
}

impl Access {
    pub(crate) fn new(sealer: Sealer) -> Self {
        Self { sealer: Some(sealer), ..Self::default() }
    }
}

impl Operations {
    /// Whether there is anything that this principal may not do.
    #[must_use]
    pub fn is_limited(&self, principal: &Principal) -> bool {
        self.replica().with_state(|state| principal.limited_by(state).is_some())
    }

    /// Whether this principal may do everything, or could give himself the right to.
    pub(crate) fn is_administrator(&self, principal: &Principal) -> bool {
        let limits = self
            .replica()
            .with_state(|state| principal.limited_by(state).map(|user| rights::policies_of(state, &user)));
        let Some(policies) = limits else { return true };
        let rights = policies.and_then(|policies| self.access.rights.of(self.scope(), policies));
        rights.is_some_and(|rights| rights.decide(WRITES_POLICIES, None, &Facts::new()) == Decision::Allowed)
    }

    /// Whether a call may be that does all of this; answers whether policies bind who makes it. If they do, it waits until the
    /// state here is as new as `consistency` says.
    ///
    /// # Errors
    /// `AccessDeniedException` in AWS's words; unavailable if no leader says how new the state here is.
    pub async fn authorize(
        &self,
        attempts: &[Attempt<'_>],
        consistency: Consistency,
    ) -> Result<bool, OperationError> {
        let is_bound = attempts.first().is_some_and(|attempt| self.is_limited(&attempt.asker.principal));
        if is_bound {
            self.replica().ready(consistency).await?;
            attempts.iter().try_for_each(|attempt| self.judge(attempt))?;
        }
        Ok(is_bound)
    }

    /// Waits until something of this may not be any more, and says why: for what goes on after its call was let in.
    pub async fn until_denied(&self, attempts: &[Attempt<'_>]) -> OperationError {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            if let Some(denied) = attempts.iter().find_map(|attempt| self.judge(attempt).err()) {
                return denied;
            }
        }
    }

    /// Whether this may be, as this master knows.
    fn judge(&self, attempt: &Attempt<'_>) -> Result<(), OperationError> {
        let principal = &attempt.asker.principal;
        let found = self.replica().with_state(|state| {
            let user = principal.limited_by(state)?;
            let is_known = attempt.asker.is_known(state);
            let questions = is_known.then(|| questions(self, state, attempt, wall_clock()));
            Some((rights::policies_of(state, &user), questions))
        });
        let Some((policies, questions)) = found else { return Ok(()) };
        let questions = questions.unwrap_or_else(|| {
            let message = format!("The key of {} was taken back.", principal.arn(self.scope()));
            Err(OperationError::new(ErrorKind::AccessDenied, message))
        });
        self.decide(principal, policies, &questions?)
    }

    /// Whether a caller whom policies bind may give tasks the roles that they get by this command. `facts` are those of
    /// [`Operations::facts_of_passing`].
    pub(crate) fn may_pass_roles(
        &self,
        asker: &Asker,
        facts: &Facts,
        command: &Command,
    ) -> Result<(), OperationError> {
        let found = self.replica().with_state(|state| {
            let user = asker.principal.limited_by(state)?;
            let questions = question::of_roles_given(self.scope(), state, command, facts);
            Some((rights::policies_of(state, &user), questions))
        });
        found.map_or(Ok(()), |(policies, questions)| self.decide(&asker.principal, policies, &questions))
    }

    /// What is known of a call wherever it passes a role.
    pub(crate) fn facts_of_passing(&self, attempt: &Attempt<'_>) -> Result<Facts, OperationError> {
        self.replica().with_state(|state| question::facts_of_passing(self, state, attempt, wall_clock()))
    }

    /// ARNs of what a call is about and changes, in order.
    pub(crate) fn subjects(&self, attempt: &Attempt<'_>) -> Vec<String> {
        self.replica().with_state(|state| question::subjects(self, state, attempt))
    }

    fn decide(
        &self,
        principal: &Principal,
        policies: Option<Policies>,
        questions: &[Question],
    ) -> Result<(), OperationError> {
        let rights = policies.and_then(|policies| self.access.rights.of(self.scope(), policies));
        for question in questions {
            let Question { action, resource, alias, facts } = question;
            let decide = |resource: Option<&str>| match &rights {
                None => Decision::NotAllowed,
                Some(rights) => rights.decide(action, resource, facts),
            };
            let decision =
                match (decide(resource.as_deref()), alias.as_deref().map(|alias| decide(Some(alias)))) {
                    (Decision::Denied, _) | (_, Some(Decision::Denied)) => Decision::Denied,
                    (Decision::Allowed, _) | (_, Some(Decision::Allowed)) => continue,
                    (Decision::NotAllowed, _) => Decision::NotAllowed,
                };
            return Err(denied(&principal.arn(self.scope()), question, decision));
        }
        Ok(())
    }
}

fn denied(arn: &str, Question { action, resource, .. }: &Question, decision: Decision) -> OperationError {
    let why = if decision == Decision::Denied {
        "with an explicit deny in an identity-based policy".to_owned()
    } else {
        format!("because no identity-based policy allows the {action} action")
    };
    let resource = resource.as_deref().unwrap_or("*");
    let message = format!("User: {arn} is not authorized to perform: {action} on resource: {resource} {why}");
    OperationError::new(ErrorKind::AccessDenied, message)
}
