//! Tells which part of a LimitFilter an API applies.

use super::{ApiPlan, gate::Gating, ranked::Role};
use crate::objects::{
    client_address::AddressSource,
    limit_filter::{Rate, RuleLimits},
};

impl ApiPlan {
    pub(crate) fn find_gating(&self) -> Option<&Gating> {
        self.ranked.as_ref()?.role.as_leaf()?.gating.as_ref()
    }

    /// Returns the limits of a leaf or a limiter.
    pub(crate) fn find_limits(&self) -> Option<&RuleLimits> {
        match &self.ranked.as_ref()?.role {
            Role::Limiter(limiter) => Some(&limiter.limits),
            _ => self.find_gating()?.limits.as_deref(),
        }
    }

    /// Returns the rate of a LimitFilter that this very API counts.
    pub(crate) fn find_counted_rate(&self) -> Option<Rate> {
        let has_limiter = self.find_gating().is_some_and(|gating| gating.has_limiter);
        self.find_limits()?.rate.filter(|_| !has_limiter)
    }

    /// Whether a client's claims about its address are gone before this leaf checks any list.
    pub(crate) fn has_true_address(&self) -> bool {
        self.find_gating()
            .is_some_and(|gating| gating.limits.is_some() || self.address_source != AddressSource::Claimed)
    }

    /// Whether all clients of a leaf may have the session of its limiter, by which Tyk's cache would take them for one client.
    pub(crate) fn shares_session(&self) -> bool {
        let filter = self.base.as_ref().and_then(|base| base.filter.as_ref());
        self.find_limits().is_some_and(|limits| limits.rate.is_some())
            && filter.is_none_or(|filter| filter.is_anonymous())
    }
}
