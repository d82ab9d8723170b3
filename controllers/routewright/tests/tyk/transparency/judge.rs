//! Decides the outcome of one request from the oracles and the statuses.

use super::{
    limits,
    oracle::{Case, Difference, Kind, select},
    request::Request,
    scenario::Scenario,
    stage::Mode,
    translation::Translation,
    wire::Answer,
};

#[derive(Clone)]
pub(super) enum Outcome {
    Same,
    /// With the status's reason and message.
    Refused(String),
    /// With each difference's kind, and the limit that covers it.
    Declared(Vec<(Kind, String)>),
    Silent(Vec<Difference>),
}

impl Outcome {
    fn has_limit(&self, name: &str) -> bool {
        matches!(self, Self::Declared(found) if found.iter().any(|(_, one)| one == name))
    }

    fn has_kind(&self, kind: Kind) -> bool {
        match self {
            Self::Declared(found) => found.iter().any(|(one, _)| *one == kind),
            Self::Silent(found) => found.iter().any(|one| one.kind == kind),
            Self::Same | Self::Refused(_) => false,
        }
    }
}

pub(super) struct Judge<'a> {
    pub(super) mode: Mode,
    pub(super) translation: &'a Translation,
    pub(super) scenario: &'a Scenario,
}

impl Judge<'_> {
    /// Returns the refusal of a rule without a definition, whose request therefore need not be sent.
    pub(super) fn find_plain_refusal(&self, request: &Request) -> Option<Outcome> {
        let selection = select(&self.scenario.routes, request, &request.method)?;
        let reason = self
            .translation
            .find_refusal(self.scenario, selection.route, Some(selection.index));
        reason.map(Outcome::Refused)
    }

    /// `direct`: the definition's answer without the route. `alone`: the outcome without the neighbour, if there is one.
    pub(super) fn decide(
        &self,
        request: &Request,
        answer: Option<&Answer>,
        direct: Option<&Answer>,
        alone: Option<&Outcome>,
    ) -> Outcome {
        let Self {
            mode,
            translation,
            scenario,
        } = *self;
        // A definition with CORS answers the preflight for every method that the route matches.
        let has_cors = scenario.definition.is_some_and(|one| one.name == "cors");
        let announced = request
            .header("access-control-request-method")
            .filter(|_| has_cors);
        let selection = select(&scenario.routes, request, announced.unwrap_or(&request.method));
        let route = selection.map_or(0, |one| one.route);
        let (host, direct) = (&scenario.host(), direct.filter(|_| route == 0));
        let case = Case {
            host,
            request,
            selection,
            direct,
        };
        let mut differences = case.list_differences(answer);
        if let Some(reason) = translation.find_refusal(scenario, route, selection.map(|one| one.index)) {
            // A refusal never opens a backend that the definition protects.
            differences.retain(|one| one.kind == Kind::Bypass);
            return if differences.is_empty() {
                Outcome::Refused(reason)
            } else {
                Outcome::Silent(differences)
            };
        }
        let names = translation.list_limits(&scenario.routes[route]);
        let of_all = scenario
            .routes
            .iter()
            .flat_map(|route| translation.list_limits(route));
        let of_prefixes: Vec<&str> = of_all
            .filter(|name| limits::OF_LONGER_PREFIXES.contains(name))
            .collect();
        // Chance picks among split backends, so the outcome without the neighbour tells nothing.
        let alone = alone.filter(|_| !scenario.name.starts_with("split/"));
        let mut declared = Vec::new();
        differences.retain(|difference| {
            let is_from_neighbour = route == 0 && alone.is_some_and(|alone| !alone.has_kind(difference.kind));
            let mut names = names
                .iter()
                .filter(|name| {
                    !is_from_neighbour
                        || limits::FROM_NEIGHBOURS.contains(name)
                        || alone.is_some_and(|alone| alone.has_limit(name))
                })
                .chain(&of_prefixes);
            let name = names.find(|name| limits::covers(name, mode, scenario, &case, difference));
            declared.extend(name.map(|name| (difference.kind, (*name).to_owned())));
            name.is_none()
        });
        match (differences.is_empty(), declared.is_empty()) {
            (true, true) => Outcome::Same,
            (true, false) => Outcome::Declared(declared),
            (false, _) => Outcome::Silent(differences),
        }
    }
}
