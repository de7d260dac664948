//! Actions that faults aim at requests.

use super::hold::{Hold, Work};
use crate::testing::fault::ByClient;
use crate::testing::history::{History, IncomingRequest};
use crate::testing::responses::Scope;
use crate::testing::{Action, Aim, Operator};
use serde_json::json;
use sordini_wire::api::ApiKey;
use sordini_wire::primitive::Str;

/// The most actions at a time; each has its own thread.
const RUNNING_MAX: usize = 64;
/// Longer IDs are not remembered.
const ID_BYTES_MAX: usize = 1024;

/// The aimed actions of a test broker.
#[derive(Default)]
pub(super) struct AimedActions {
    pub operator: Option<Operator>,
    /// The group, member and transactional ID that each client used last.
    identities: ByClient<Aim>,
    /// The actions in progress, and whether each is a `calm`.
    running: Vec<(Hold, bool)>,
}

/// An action that counts as running, but has not been started.
pub(super) struct Launch {
    action: Action,
    admitted: Result<(Operator, Work), String>,
}

impl AimedActions {
    /// Remembers who a client is, since a Fetch or Produce does not say.
    pub fn observe(&mut self, request: &IncomingRequest<'_>) {
        let subject = request.subject;
        if subject.group.is_none() && subject.transactional_id.is_none() {
            return;
        }
        let short = |id: &Option<Str>| {
            id.as_deref().filter(|id| id.len() <= ID_BYTES_MAX).map(str::to_owned)
        };
        let known = self.identities.entry(request.client);
        if let Some(group) = short(&subject.group) {
            let is_new = known.group.as_ref() != Some(&group) || request.key == ApiKey::JOIN_GROUP;
            known.member = short(&subject.member).or(known.member.take().filter(|_| !is_new));
            known.group = Some(group);
        }
        known.transactional_id = short(&subject.transactional_id).or(known.transactional_id.take());
    }

    /// Whether a client has named itself as the member of a group.
    pub fn is_member(&mut self, client: &str) -> bool {
        self.identities.entry(client).member.is_some()
    }

    /// Aims an action at the matching part of a request, and else at what is known of its client.
    pub fn aim(&mut self, action: &Action, request: &IncomingRequest<'_>, scope: &Scope) -> Launch {
        let (item, text) = (scope.first.as_ref(), |id: &Str| id.to_string());
        // AddOffsetsToTxn names a group, but goes to the transaction coordinator.
        let skips_group = request.key == ApiKey::ADD_OFFSETS_TO_TXN
            && matches!(action, Action::MoveCoordinator { .. });
        let aim = Aim {
            node: request.node,
            topic: item.and_then(|item| item.topic.as_ref()).map(text),
            partition: item.and_then(|item| item.partition),
            group: scope.groups.first().filter(|_| !skips_group).map(text),
            transactional_id: scope.transactional_ids.first().map(text),
            member: request.subject.member.as_ref().map(text),
        };
        let action = action.aimed(&aim).aimed(self.identities.entry(request.client));
        Launch { admitted: self.admit(&action), action }
    }

    fn admit(&mut self, action: &Action) -> Result<(Operator, Work), String> {
        let operator = self.operator.clone().ok_or("the broker has not started")?;
        self.running.retain(|(hold, _)| !hold.is_released());
        if self.running.len() >= RUNNING_MAX {
            return Err(format!("{RUNNING_MAX} actions are running; limit the fault with total"));
        }
        let work = Work::default();
        self.running.push((work.hold(), matches!(action, Action::Calm {})));
        Ok((operator, work))
    }

    /// Whether an action that `calm` may have to undo is in progress.
    pub fn is_busy(&self) -> bool {
        self.running.iter().any(|(hold, is_calm)| !is_calm && !hold.is_released())
    }
}

impl Launch {
    /// Starts the action. The hold ends with it.
    pub fn start(self, history: &History) -> Hold {
        let action = self.action.clone();
        let started = self.admitted.and_then(|(operator, work)| {
            // The operator records the action, and its error, in the history.
            work.spawn(move || drop(operator.perform(&action))).map_err(|error| error.to_string())
        });
        started.unwrap_or_else(|error| {
            history.event("action_failed", json!({ "action": self.action, "error": error }));
            Hold::default()
        })
    }
}
