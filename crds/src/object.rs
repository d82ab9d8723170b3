//! Read access to the status of the reconciled kinds, for the framework. The types live in `bucket`, `cluster`, `key` and `tyk_access`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use reconcile_kit::Object;
use serde_json::Value;

use crate::{
    bucket::GarageBucket,
    cluster::GarageCluster,
    key::GarageKey,
    tyk_access::{SecurityPolicy, TykSession},
};

impl Object for GarageBucket {
    fn conditions(&self) -> &[Condition] {
        let status = self.status.as_ref();
        status.and_then(|s| s.conditions.as_deref()).unwrap_or_default()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        let status = self.status.as_ref()?;
        let text = |value: &Option<String>| value.clone().map(Value::from);
        match field {
            "bucketId" => text(&status.bucket_id),
            "phase" => text(&status.phase),
            "globalAlias" => text(&status.global_alias),
            "size" => text(&status.size),
            "websiteUrl" => text(&status.website_url),
            "observedGeneration" => status.observed_generation.map(Value::from),
            "websiteEnabled" => status.website_enabled.map(Value::from),
            "createdAt" => serde_json::to_value(status.created_at.as_ref()?).ok(),
            "websiteConfig" => serde_json::to_value(status.website_config.as_ref()?).ok(),
            "lifecycleRules" => serde_json::to_value(status.lifecycle_rules.as_ref()?).ok(),
            "quotaUsage" => serde_json::to_value(status.quota_usage.as_ref()?).ok(),
            "websiteExposure" => serde_json::to_value(status.website_exposure.as_ref()?).ok(),
            _ => None,
        }
    }
}

impl Object for GarageCluster {
    fn conditions(&self) -> &[Condition] {
        let status = self.status.as_ref();
        status.and_then(|s| s.conditions.as_deref()).unwrap_or_default()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        let status = self.status.as_ref()?;
        match field {
            "phase" => status.phase.clone().map(Value::from),
            "observedGeneration" => status.observed_generation.map(Value::from),
            _ => None,
        }
    }
}

impl Object for SecurityPolicy {
    fn conditions(&self) -> &[Condition] {
        let status = self.status.as_ref();
        status.and_then(|s| s.conditions.as_deref()).unwrap_or_default()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        serde_json::to_value(self.status.as_ref()?)
            .ok()?
            .get(field)
            .cloned()
    }
}

impl Object for TykSession {
    fn conditions(&self) -> &[Condition] {
        let status = self.status.as_ref();
        status.and_then(|s| s.conditions.as_deref()).unwrap_or_default()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        serde_json::to_value(self.status.as_ref()?)
            .ok()?
            .get(field)
            .cloned()
    }
}

impl Object for GarageKey {
    fn conditions(&self) -> &[Condition] {
        let status = self.status.as_ref();
        status.and_then(|s| s.conditions.as_deref()).unwrap_or_default()
    }

    fn status_field(&self, field: &str) -> Option<Value> {
        let status = self.status.as_ref()?;
        match field {
            "phase" => status.phase.clone().map(Value::from),
            "expiresAt" => serde_json::to_value(status.expires_at.as_ref()?).ok(),
            "servedRequests" => serde_json::to_value(status.served_requests.as_ref()?).ok(),
            "secretRef" => serde_json::to_value(status.secret_ref.as_ref()?).ok(),
            _ => None,
        }
    }
}
