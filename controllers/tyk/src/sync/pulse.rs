//! Asks the members of an open-source gateway whether they can serve. Changes no member's state, and starts no fleet.

use futures::future::join_all;
use tokio::time::timeout;

use super::{Fleets, apply::PROBE_TIMEOUT, member::Member, roster::Standing};
use crate::{
    client::{TykError, TykErrorClass},
    verdict::{Connection, Mode},
};

/// Whether a Tyk and its Redis work; `None` where that is not known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pulse {
    pub tyk: Option<bool>,
    pub redis: Option<bool>,
}

impl Pulse {
    /// One working member is enough.
    fn join(self, other: Self) -> Self {
        Self {
            tyk: self.tyk.max(other.tyk),
            redis: self.redis.max(other.redis),
        }
    }
}

/// A refused credential stops changes, and no traffic.
fn is_outage(error: &TykError) -> bool {
    matches!(error.class, TykErrorClass::Unreachable | TykErrorClass::Failing)
}

async fn ask_member(member: &Member) -> Pulse {
    let link = member
        .progress()
        .links
        .choose(None)
        .and_then(|link| link.working());
    let answer = match (link, member.health()) {
        (Some(link), _) => timeout(PROBE_TIMEOUT, link.client.reaches_redis()).await.ok(),
        (None, Some(Err(error))) => Some(Err(error)),
        (None, _) => return Pulse::default(),
    };
    let has_answered = answer
        .as_ref()
        .is_some_and(|answer| !answer.as_ref().is_err_and(is_outage));
    Pulse {
        tyk: Some(has_answered && member.standing() == Standing::Ready),
        redis: answer.and_then(Result::ok).flatten(),
    }
}

impl Fleets {
    /// Sends one request to each member that answers. A Dashboard says nothing about its gateways, and is not asked.
    pub(crate) async fn take_pulse(&self, connection: &Connection) -> Pulse {
        let fleet = self
            .find(connection)
            .filter(|fleet| connection.mode == Mode::OpenSource && fleet.is_alive() && fleet.is_in_use());
        let members = fleet.map(|fleet| fleet.list_members()).unwrap_or_default();
        let pulses = join_all(members.iter().map(|member| ask_member(member))).await;
        pulses.into_iter().fold(Pulse::default(), Pulse::join)
    }
}
