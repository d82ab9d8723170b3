//! The fields that tie GarageBuckets to GarageKeys. Shapes only: the controller of keys acts on them.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::common::{NamedReference, read_reference};

/// Permissions of one key on the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true), transform = admit_any_values)]
pub struct KeyPermission {
    /// Needed: `name` and optional `namespace` of a GarageKey of the same GarageCluster. Another namespace needs a
    /// GarageReferenceGrant there that lists GarageKey.
    #[serde(
        default,
        deserialize_with = "read_key_ref",
        skip_serializing_if = "Option::is_none"
    )]
    pub key_ref: Option<NamedReference>,
    /// `true` if the key may list and read objects.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub read: Option<bool>,
    /// `true` if the key may write and delete objects.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub write: Option<bool>,
    /// `true` if the key may configure and delete the bucket through S3.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub owner: Option<bool>,
}

/// Keeps only the description of each field. Within one API version a schema must not become stricter, and these
/// entries began as open objects. The controller of buckets checks them instead.
fn admit_any_values(schema: &mut Schema) {
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    for field in fields.into_iter().flat_map(|fields| fields.values_mut()) {
        *field =
            json!({"description": field.get("description"), "x-kubernetes-preserve-unknown-fields": true});
    }
}

/// Reads `spec.keyPermissions`. An entry with a permission that is no boolean becomes an empty entry, which the
/// controller reports. Read field by field, `write: "true"` would look like the wish to revoke that permission.
pub(crate) fn read_key_permissions<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<KeyPermission>>, D::Error> {
    let read_entry = |entry: Value| {
        let mut permissions = ["read", "write", "owner"]
            .into_iter()
            .filter_map(|name| entry.get(name));
        if permissions.all(|value| value.is_boolean() || value.is_null()) {
            KeyPermission::deserialize(entry).unwrap_or_default()
        } else {
            KeyPermission::default()
        }
    };
    let entries = Option::<Vec<Value>>::deserialize(deserializer)?;
    Ok(entries.map(|entries| entries.into_iter().map(read_entry).collect()))
}

/// The schema admits any value here, and such a value must not make the whole bucket undecodable.
fn read_key_ref<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<NamedReference>, D::Error> {
    Ok(read_reference(Value::deserialize(deserializer)?).unwrap_or_default())
}

/// Reads a value of another type as absent, for the same reason. Such a value gives no permission.
fn read_leniently<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Ok(T::deserialize(Value::deserialize(deserializer)?).ok())
}

/// A name of the bucket for one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true), transform = admit_any_values)]
pub struct LocalAlias {
    /// Needed: the name of a GarageKey of the same namespace and GarageCluster.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub key_ref: Option<String>,
    /// Needed: the name under which that key reaches the bucket. Gives no permission.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub alias: Option<String>,
}

/// Permissions on every bucket of a Garage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true))]
pub struct AllBuckets {
    /// Whether the key may list and read objects.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub read: Option<bool>,
    /// Whether the key may write and delete objects.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub write: Option<bool>,
    /// Whether the key may configure and delete buckets through S3.
    #[serde(
        default,
        deserialize_with = "read_leniently",
        skip_serializing_if = "Option::is_none"
    )]
    pub owner: Option<bool>,
}

/// A local alias that Routewright gave to a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ManagedAlias {
    /// ID of the bucket in Garage.
    pub bucket_id: String,
    /// The GarageBucket that asked, as `GarageBucket namespace/name`.
    pub bucket: String,
    /// The alias.
    pub alias: String,
}

/// The entries of one GarageBucket about a key, as Garage has them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServedRequest {
    /// The GarageBucket, as `namespace/name`.
    pub bucket: String,
    /// ID of the bucket in Garage.
    pub bucket_id: String,
    /// Whether the bucket gives read.
    pub read: bool,
    /// Whether the bucket gives write.
    pub write: bool,
    /// Whether the bucket gives owner.
    pub owner: bool,
    /// The local aliases that the bucket asks for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_aliases: Option<Vec<String>>,
    /// The first of those aliases that the key uses for another bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_alias: Option<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    #[test]
    fn a_stored_value_of_another_type_counts_as_absent() {
        let all: AllBuckets = from_value(json!({"read": "true", "write": true, "owner": 1})).unwrap();
        assert_eq!((all.read, all.write, all.owner), (None, Some(true), None));
        let alias: LocalAlias = from_value(json!({"keyRef": {"name": "app"}, "alias": 7})).unwrap();
        assert_eq!(alias, LocalAlias::default());
        let entry: KeyPermission =
            from_value(json!({"keyRef": "app", "read": "yes", "write": [], "owner": {}})).unwrap();
        assert_eq!((entry.read, entry.write, entry.owner), (None, None, None));
        assert_eq!(entry.key_ref.unwrap().name, "app");
    }

    #[test]
    fn the_schema_of_a_bucket_admits_any_object_in_its_lists_about_keys() {
        let crd = json!(crate::generate::crd::<crate::GarageBucket>().unwrap());
        let spec = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
        let keywords = |schema: &Value| Vec::from_iter(schema.as_object().unwrap().keys().cloned());
        let open = "x-kubernetes-preserve-unknown-fields";
        for (list, fields) in [("keyPermissions", 4), ("localAliases", 2)] {
            let list = &spec["properties"][list];
            assert_eq!(keywords(list), ["description", "items", "type"]);
            assert_eq!(
                keywords(&list["items"]),
                ["description", "properties", "type", open]
            );
            let properties = list["items"]["properties"].as_object().unwrap();
            assert_eq!(
                Vec::from_iter(properties.values().map(keywords)),
                vec![["description", open]; fields]
            );
        }
    }

    #[test]
    fn an_entry_with_a_permission_of_another_type_is_empty_and_keeps_its_place() {
        let entries = json!([{"keyRef": "app", "read": true, "write": "true"}, {"keyRef": "app", "read": true, "owner": null}]);
        let entries = read_key_permissions(entries).unwrap().unwrap();
        assert_eq!(
            json!(entries),
            json!([{}, {"keyRef": {"name": "app"}, "read": true}])
        );
    }
}
