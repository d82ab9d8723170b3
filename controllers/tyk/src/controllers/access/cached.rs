//! A SecurityPolicy and a TykSession as the controllers cache them: with the unknown fields that their types drop.

use std::{collections::BTreeMap, sync::LazyLock};

use routewright_crds::{
    Open, SecurityPolicy, TykSession,
    extended::{Extended, Extra},
    unknown_fields::{KnownFields, list_root_fields},
};
use serde_json::Value;

use crate::{access::BESIDE_SPEC, objects::unknown_fields::UnknownFields};

pub(in crate::controllers) type CachedPolicy = Extended<SecurityPolicy, AccessExtra>;
pub(super) type CachedSession = Extended<TykSession, AccessExtra>;

#[derive(Clone, Debug)]
pub(in crate::controllers) struct AccessExtra {
    pub(super) unknown: Option<Box<UnknownFields>>,
}

impl AccessExtra {
    /// A field outside of the spec may be a limit, so it joins `other`, whose entries make the spec invalid.
    fn collect(known: &KnownFields, object: &Value, other: &mut BTreeMap<String, Open>) -> Self {
        for field in list_root_fields(object) {
            other.insert(format!("{BESIDE_SPEC}{}", field.name), field.value.clone().into());
        }
        Self {
            unknown: UnknownFields::find(known, object),
        }
    }
}

impl Extra<SecurityPolicy> for AccessExtra {
    fn read(object: &Value, policy: &mut SecurityPolicy) -> Result<Self, String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<SecurityPolicy>);
        Ok(Self::collect(&KNOWN, object, &mut policy.spec.other))
    }
}

impl Extra<TykSession> for AccessExtra {
    fn read(object: &Value, session: &mut TykSession) -> Result<Self, String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<TykSession>);
        Ok(Self::collect(&KNOWN, object, &mut session.spec.other))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::access::{policy::check_policy, session::check_session};

    #[test]
    fn a_limit_outside_of_the_spec_is_a_fault() {
        let object = json!({"metadata": {"name": "a"}, "spec": {"name": "a"}, "rate": 5});
        let policy: CachedPolicy = serde_json::from_value(object.clone()).unwrap();
        let session: CachedSession = serde_json::from_value(object).unwrap();
        for faults in [check_policy(&policy), check_session(&session)] {
            assert!(format!("{faults:?}").contains("is outside of spec"), "{faults:?}");
        }
    }
}
