//! Decodes a [`Field`] into any serde type, and goes on after an error.
//!
//! The deserializer of `serde_json` stops at the first error, quotes values in its errors, and reads `[]` as a struct with
//! all defaults. A status must name every problem and quote no secret, and a malformed match must not match everything.

use serde::de::{
    DeserializeOwned, Deserializer, IntoDeserializer, Visitor,
    value::{MapDeserializer, SeqDeserializer},
};
use serde_json::{Error, Result};

use super::field::Field;

impl Field<'_> {
    /// Decodes the value and ignores unknown fields. An absent string, list or object is empty.
    ///
    /// A part that does not fit is refused and gets a placeholder: empty, `false`, -1, or the first variant of an enum.
    /// Check [`Field::is_refused`] before trusting a variant.
    pub(super) fn decode<T: DeserializeOwned + Default>(self) -> T {
        let decoded = T::deserialize(self).ok();
        decoded
            .or_else(|| self.fail("does not fit the schema"))
            .unwrap_or_default()
    }

    /// Decodes the value like [`Self::decode`], and refuses unknown fields at any depth.
    pub(super) fn decode_strict<T: DeserializeOwned + Default>(mut self) -> T {
        self.is_strict = true;
        self.decode()
    }

    fn read_integer<T: TryFrom<i64>>(&self) -> Option<T> {
        let number = self.value.as_i64().and_then(|number| number.try_into().ok());
        self.check_type(number, "must be a whole number")
            .or_else(|| self.fail("must be set"))
    }
}

impl IntoDeserializer<'_, Error> for Field<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Field<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.value.clone().deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.is_set() {
            visitor.visit_some(self)
        } else {
            visitor.visit_none()
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_bool(self.check_type(self.value.as_bool(), "must be true or false") == Some(true))
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i32(self.read_integer().unwrap_or(-1))
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i64(self.read_integer().unwrap_or(-1))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_str(self.text().unwrap_or_default())
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_seq(SeqDeserializer::new(self.items()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_map(MapDeserializer::new(self.entries()))
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, names: &[&str], visitor: V) -> Result<V::Value> {
        if self.is_strict {
            self.forbid_unknown(names);
        }
        // The visitor gets absent fields too, so that a missing one does not end the decoding.
        let fields = names.iter().map(|name| (*name, self.field(name)));
        visitor.visit_map(MapDeserializer::new(fields))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, names: &[&str], visitor: V) -> Result<V::Value> {
        let written = self.text().or_else(|| self.fail("must be set"));
        let variant = written
            .filter(|name| names.contains(name))
            .or_else(|| self.refuse_value(&format!("use {}", names.join(" or "))))
            .or(names.first().copied());
        visitor.visit_enum(variant.unwrap_or_default().into_deserializer())
    }

    serde::forward_to_deserialize_any! {
        i8 i16 u8 u16 u32 u64 f32 f64 char str bytes byte_buf unit unit_struct newtype_struct tuple tuple_struct
        identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gateway_api::{gateways::*, httproutes::*};
    use serde_json::json;

    #[test]
    fn places_read_like_field_paths() {
        let object = json!({"spec": {"rules": [{}, {}]}});
        let spec = Field::root(&object, "spec");
        let rules = spec.field("rules");
        let rule = rules.items().nth(1).unwrap();
        assert_eq!(rule.field("retry").to_string(), "spec.rules[1].retry");
        assert_eq!(rule.field("a.b").to_string(), r#"spec.rules[1]["a.b"]"#);
        assert_eq!(rule.field("a\nb").to_string(), r#"spec.rules[1]["a\nb"]"#);
        let long = "x".repeat(200);
        assert!(rule.field(&long).to_string().len() < 100);
    }

    #[test]
    fn null_is_absent_and_a_wrong_type_is_named() {
        #[derive(Default, serde::Deserialize)]
        struct Spec {
            a: Option<String>,
            b: String,
            c: String,
            d: i32,
            e: Vec<String>,
            f: String,
        }
        let object =
            json!({"spec": {"a": null, "b": 1, "c": "x", "d": 70000, "e": ["x", 1], "f": "", "g": null}});
        let ((), problems) = Field::root(&object, "spec").collect(|at| {
            let spec: Spec = at.decode_strict();
            assert_eq!((spec.a, spec.b.as_str(), spec.c.as_str()), (None, "", "x"));
            assert_eq!(at.field("d").check_range::<u16>(spec.d, 1..=65535), None);
            assert_eq!(spec.e, ["x", ""]);
            assert_eq!(at.require("f", spec.f), None);
        });
        let messages: Vec<String> = problems.iter().map(ToString::to_string).collect();
        assert_eq!(
            messages,
            [
                "spec.b: must be a string",
                "spec.e[1]: must be a string",
                "spec.d: must be a whole number from 1 to 65535",
                "spec.f: must be set"
            ]
        );
    }

    #[test]
    fn a_wrong_shape_is_refused_and_not_quoted() {
        for item in [
            json!([]),
            json!(null),
            json!("hunter2"),
            json!({"path": []}),
            json!({"method": {"GET": null}}),
        ] {
            let object = json!({"matches": [item]});
            let (_, problems) =
                Field::root(&object, "matches").collect(|at| at.decode::<Vec<HttpRouteRulesMatches>>());
            assert_eq!(problems.len(), 1, "{item}");
            assert!(!problems[0].message.contains("hunter2"));
        }
    }

    /// A field that a later `gateway-api` adds is no longer unknown, and would be ignored silently. If this test stops
/// compiling, serve or refuse the new field before listing it here.
#[test]
#[rustfmt::skip]
    fn strictly_decoded_types_have_only_the_fields_that_are_handled() {
        let HttpRouteParentRefs { group: _, kind: _, name: _, namespace: _, port: _, section_name: _ } = Default::default();
        let HttpRouteRulesBackendRefs { filters: _, group: _, kind: _, name: _, namespace: _, port: _, weight: _ } = Default::default();
        let HttpRouteRulesMatches { headers: _, method: _, path: _, query_params: _ } = Default::default();
        let HttpRouteRulesMatchesHeaders { name: _, r#type: _, value: _ } = Default::default();
        let HttpRouteRulesMatchesQueryParams { name: _, r#type: _, value: _ } = Default::default();
        let HttpRouteRulesTimeouts { backend_request: _, request: _ } = Default::default();
        let HttpRouteRulesFiltersCors { allow_credentials: _, allow_headers: _, allow_methods: _, allow_origins: _, expose_headers: _, max_age: _ } = Default::default();
        let HttpRouteRulesFiltersRequestHeaderModifierAdd { name: _, value: _ } = Default::default();
        let HttpRouteRulesMatchesPath { r#type: _, value: _ } = Default::default();
        let HttpRouteRulesFiltersRequestHeaderModifier { add: _, remove: _, set: _ } = Default::default();
        let HttpRouteRulesFiltersRequestHeaderModifierSet { name: _, value: _ } = Default::default();
        let HttpRouteRulesFiltersRequestRedirect { hostname: _, path: _, port: _, scheme: _, status_code: _ } = Default::default();
        let HttpRouteRulesFiltersRequestRedirectPath { replace_full_path: _, replace_prefix_match: _, r#type: _ } = Default::default();
        let HttpRouteRulesFiltersUrlRewrite { hostname: _, path: _ } = Default::default();
        let HttpRouteRulesFiltersUrlRewritePath { replace_full_path: _, replace_prefix_match: _, r#type: _ } = Default::default();
        let GatewayListenersAllowedRoutesNamespacesSelector { match_expressions: _, match_labels: _ } = Default::default();
    }
}
