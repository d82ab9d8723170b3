//! Validation and mocks, and the keys without a parameter that hide them.

use serde_json::json;

use super::api::{ANY_PATH, Api, on, story, url};
use crate::{Backends, Case};

pub(super) fn raw_a_key_without_a_parameter_hides_validation_and_mocks(backends: &Backends) -> Case {
    let shop = |id, catch_all: &str| {
        let (validated, mocked) = (
            json!({"validateRequest": on()}),
            json!({"mockResponse": {"enabled": true, "code": 202}}),
        );
        let mut api = Api::new(id, "/api", &url(&backends.a))
            .host(&format!("{id}.test"))
            .operation("/pets", "post", "add", validated.clone())
            .operation("/products", "post", "sell", validated.clone())
            .operation("/pets/{id}", "get", "read", validated)
            .operation("/pets", "put", "replace", mocked.clone())
            .operation("/pets/{id}", "put", "write", mocked)
            .operation(catch_all, "post", "post", json!({}))
            .operation(catch_all, "put", "put", json!({}));
        let schema =
            json!({"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}});
        for key in ["/pets", "/products"] {
            api.0["paths"][key]["post"]["requestBody"] =
                json!({"required": true, "content": {"application/json": {"schema": schema}}});
        }
        api.0["paths"]["/pets/{id}"]["parameters"][0]["schema"]["type"] = json!("integer");
        api
    };
    story(
        [shop("shield", "/(?s).*"), shop("shield-none", ANY_PATH)],
        |gateway| {
            for (method, path, body, wanted) in [
                ("POST", "/api/pets", "{}", [200, 422]),
                ("PUT", "/api/pets", "", [200, 202]),
                ("POST", "/api/products", "{}", [422, 422]),
                ("POST", "/api/products", "", [422, 422]),
                ("POST", "/api/products", r#"{"name": 1}"#, [422, 422]),
                ("POST", "/api/products", r#"{"name": "a"}"#, [200, 200]),
                ("GET", "/api/pets/seven", "", [422, 422]),
                ("GET", "/api/pets/7", "", [200, 200]),
                ("PUT", "/api/pets/7", "", [202, 202]),
            ] {
                let statuses = ["shield.test", "shield-none.test"].map(|host| {
                    gateway
                        .send(
                            method,
                            path,
                            &[("Host", host), ("Content-Type", "application/json")],
                            body,
                        )
                        .status
                });
                assert_eq!(statuses, wanted, "{method} {path} {body}");
            }
        },
    )
}
