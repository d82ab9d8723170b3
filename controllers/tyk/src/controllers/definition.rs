//! `tyk-oas-definition`: writes the condition Accepted of TykOasApiDefinitions with targetRefs. The model decides the
//! condition; while Gateway API on Tyk is unavailable, the condition reports that instead. A definition without targetRefs
//! belongs to another operator: this controller only withdraws an Accepted that it wrote while the definition had
//! targetRefs. The controller never touches an Accepted that another field manager owns: it writes without force and reports
//! a conflict as an event. It also advances the `observedGeneration` that Routewright's CRD gives to every definition.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{Api, Client, Resource as _, api::ListParams};
use reconcile_kit::{
    Controller, Effects, End, Object as _, Outcome, OwnerPatch, Plan, ReconcileError, Report, Request,
    Undone,
    cache::{ApiState, Presence},
    error::classify,
    status::{
        StatusContract, StatusMode,
        progress::{OBSERVED_GENERATION, RECONCILING},
    },
};

use super::report::{note_unknown, report_without_status, to_note};
use crate::{
    index::{Answer, Index, WatchedDefinition, watches::REQUIRED},
    model::unavailable,
    verdict::DefinitionVerdict,
};

/// The status fields that this controller owns.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-oas-definition",
    conditions: &[ACCEPTED, RECONCILING],
    fields: &[OBSERVED_GENERATION],
    mode: StatusMode::Apply,
};

const ACCEPTED: &str = "Accepted";
/// Field managers of this operator's controllers of Gateway API on Tyk begin with this.
const MANAGERS: &str = "routewright-tyk-";

pub(super) struct DefinitionController {
    /// `None` while Gateway API on Tyk is disabled.
    pub index: Option<Index>,
    pub presence: Presence,
}

fn report_unavailable(why: &str) -> DefinitionVerdict {
    DefinitionVerdict {
        condition: unavailable(why),
        ours: false,
        notices: Vec::new(),
    }
}

impl DefinitionController {
    /// Returns the verdict for a definition; `Known(None)` if there is no longer a condition to report.
    fn find_verdict(&self, definition: &WatchedDefinition) -> Answer<Option<DefinitionVerdict>> {
        let Some(index) = &self.index else {
            let why = "Gateway API on Tyk is switched off in this operator; tyk.enabled of its chart (--enable-tyk) switches it on";
            return Answer::Known(Some(report_unavailable(why)));
        };
        let absent: Vec<String> = REQUIRED
            .iter()
            .filter(|kind| self.presence.get(kind) == ApiState::Absent)
            .map(ToString::to_string)
            .collect();
        if !absent.is_empty() {
            let why = format!(
                "the API server does not serve {}: install the CRDs",
                absent.join(", ")
            );
            return Answer::Known(Some(report_unavailable(&why)));
        }
        match index.definition(&definition.key()) {
            Answer::None => Answer::None,
            Answer::Pending(kind, key) => Answer::Pending(kind, key),
            Answer::Known(verdict) => Answer::Known(Some(verdict)),
        }
    }
}

/// Asks the API server which field manager owns an Accepted. The cache does not keep managedFields.
pub(super) struct AcceptedOwner(pub Client);

impl Effects<DefinitionController> for AcceptedOwner {
    fn finalizer(&self) -> Option<&str> {
        None
    }

    async fn perform(
        &self,
        request: &Request<WatchedDefinition>,
        plan: &Answer<Option<DefinitionVerdict>>,
        _: &OwnerPatch,
    ) -> Result<bool, ReconcileError> {
        Ok(*plan == Answer::Known(None) && self.has_own_accepted(&request.object).await?)
    }

    async fn undo(
        &self,
        _: &Request<WatchedDefinition>,
        _: &Answer<Option<DefinitionVerdict>>,
        _: &OwnerPatch,
    ) -> Result<Undone<bool>, ReconcileError> {
        Ok(Undone::Released)
    }
}

impl AcceptedOwner {
    /// Whether this operator wrote the definition's Accepted. Lists one object, so that it needs no right to `get`.
    async fn has_own_accepted(&self, definition: &WatchedDefinition) -> Result<bool, ReconcileError> {
        let key = definition.key();
        let api: Api<WatchedDefinition> = Api::namespaced(self.0.clone(), &key.namespace);
        let one = ListParams::default().fields(&format!("metadata.name={}", key.name));
        let found = api.list_metadata(&one).await.map_err(|error| {
            let (class, why) = classify(&error);
            ReconcileError::new(
                class,
                format!("read metadata of TykOasApiDefinition {key}: {why}"),
            )
        })?;
        Ok(found.items.iter().any(|definition| {
            owns_accepted(definition.metadata.managed_fields.as_deref().unwrap_or_default())
        }))
    }
}

/// Whether this operator is the only owner of the condition Accepted, according to `metadata.managedFields`.
pub fn owns_accepted(managed: &[ManagedFieldsEntry]) -> bool {
    let mut owners = managed
        .iter()
        .filter(|entry| {
            let fields = entry.fields_v1.as_ref().map(|fields| &fields.0);
            let conditions = fields.and_then(|fields| fields.pointer("/f:status/f:conditions"));
            let accepted = conditions.and_then(|conditions| conditions.get("k:{\"type\":\"Accepted\"}"));
            accepted.is_some_and(|accepted| accepted.get("f:status").is_some())
        })
        .map(|entry| {
            entry
                .manager
                .as_deref()
                .is_some_and(|name| name.starts_with(MANAGERS))
        })
        .peekable();
    owners.peek().is_some() && owners.all(|ours| ours)
}

impl Controller for DefinitionController {
    type Object = WatchedDefinition;
    type Plan = Answer<Option<DefinitionVerdict>>;
    /// Whether the definition has an Accepted to withdraw.
    type Done = bool;
    const NAME: &'static str = "tyk-oas-definition";

    async fn plan(&self, request: &Request<WatchedDefinition>) -> Result<Plan<Self::Plan>, ReconcileError> {
        let definition = &request.object;
        Ok(Plan::new(if definition.has_targets() {
            self.find_verdict(definition)
        } else if definition.conditions().iter().any(|c| c.type_ == ACCEPTED) {
            Answer::Known(None)
        } else {
            Answer::None
        }))
    }

    fn report(&self, definition: &WatchedDefinition, end: End<'_, Self>) -> Report {
        note_unknown(
            report_end(definition, end),
            definition.unknown_fields(),
            definition.has_targets(),
        )
    }
}

fn report_end(definition: &WatchedDefinition, end: End<'_, DefinitionController>) -> Report {
    match end {
        End::Settled {
            plan: Answer::Known(Some(verdict)),
            ..
        } => {
            let mut report = Report::new(Outcome::Done).condition(verdict.condition.clone());
            report.notes = verdict.notices.iter().map(to_note).collect();
            report.with_reconciling().observing(definition.meta())
        }
        End::Settled { done: true, .. } => Report::new(Outcome::Done).observing(definition.meta()),
        End::Settled {
            plan: Answer::None, ..
        } => Report::without_verdict(definition),
        end => report_without_status(end),
    }
}
