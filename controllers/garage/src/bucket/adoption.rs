//! Decides which settings of an adopted bucket stay: each one until the spec names it. Pure.

use super::{
    WantedBucket,
    hazards::{is_fatal_document, is_fatal_rule},
    inputs::DEFAULT_INDEX,
    kept::{KeptSettings, Setting},
    values::compute_update,
};
use crate::admin::{BucketInfo, BucketQuotas, BucketUpdate};

impl Setting {
    /// A value that `hazards` is about to remove does not count.
    fn is_held(self, info: &BucketInfo) -> bool {
        let website = info.website_config.as_ref().filter(|_| info.website_access);
        match self {
            Self::Website => website.is_some(),
            Self::IndexDocument => website.is_some_and(|website| website.index_document != DEFAULT_INDEX),
            Self::ErrorDocument => website
                .and_then(|website| website.error_document.as_deref())
                .is_some_and(|name| !is_fatal_document(name)),
            Self::RoutingRules => website
                .and_then(|website| website.routing_rules.as_deref())
                .is_some_and(|rules| !rules.iter().all(is_fatal_rule)),
            Self::MaxSize => info.quotas.max_size.is_some(),
            Self::MaxObjects => info.quotas.max_objects.is_some(),
            Self::Lifecycle => info.lifecycle_rules.is_some(),
            Self::Cors => info.cors_rules.is_some(),
        }
    }

    fn is_named(self, wanted: &WantedBucket) -> bool {
        let website = wanted.website.as_ref();
        match self {
            Self::MaxSize => wanted.max_size.is_some(),
            Self::MaxObjects => wanted.max_objects.is_some(),
            Self::Lifecycle => wanted.rules.lifecycle.is_named(),
            Self::Cors => wanted.rules.cors.is_named(),
            _ if wanted.is_website_off => true,
            Self::Website => website.is_some(),
            // The API server fills in the default, so that value does not show a choice.
            Self::IndexDocument => website.is_some_and(|website| website.index_document != DEFAULT_INDEX),
            Self::ErrorDocument => website.is_some_and(|website| website.error_document.is_some()),
            Self::RoutingRules => wanted.rules.routing.is_named(),
        }
    }
}

impl KeptSettings {
    /// Finds the settings that a bucket has at its adoption, and that the spec does not name.
    pub(super) fn find(wanted: &WantedBucket, info: &BucketInfo) -> Self {
        Self::select(|setting| setting.is_held(info) && !setting.is_named(wanted))
    }

    /// Leaves out the settings that the spec names by now. A later removal from the spec then removes them from Garage.
    pub(super) fn without_named(&self, wanted: &WantedBucket) -> Self {
        let has_website = wanted.website.is_some() || self.0.contains(&Setting::Website);
        let goes_with_website = [
            Setting::IndexDocument,
            Setting::ErrorDocument,
            Setting::RoutingRules,
        ];
        Self::select(|setting| {
            self.0.contains(setting)
                && !setting.is_named(wanted)
                && (has_website || !goes_with_website.contains(setting))
        })
    }

    /// Returns the update that Garage needs for the other settings of the website and the quotas, if any.
    pub(super) fn compute_update(
        &self,
        info: &BucketInfo,
        wanted: &WantedBucket,
        mut quotas: BucketQuotas,
    ) -> Option<BucketUpdate> {
        let refused = (wanted.rules.document_fault.as_ref()).map(|_| &Setting::ErrorDocument);
        if self.0.is_empty() && refused.is_none() {
            return compute_update(info, wanted.website.as_ref(), quotas);
        }
        let held = info.website_config.as_ref().filter(|_| info.website_access);
        let mut website = wanted.website.clone();
        for setting in self.0.iter().chain(refused) {
            match (setting, &mut website, held) {
                (Setting::Website, website, _) => *website = held.cloned(),
                (Setting::IndexDocument, Some(website), Some(held)) => {
                    website.index_document.clone_from(&held.index_document);
                }
                (Setting::ErrorDocument, Some(website), Some(held)) => {
                    website.error_document.clone_from(&held.error_document);
                }
                (Setting::MaxSize, ..) => quotas.max_size = info.quotas.max_size,
                (Setting::MaxObjects, ..) => quotas.max_objects = info.quotas.max_objects,
                // `rules` leaves alone what the spec never named.
                _ => {}
            }
        }
        compute_update(info, website.as_ref(), quotas)
    }
}
