//! Guards the environment variables that belong to no flag. `flags` guards the others.

use std::cell::RefCell;

use regex::Regex;
use routewright::telemetry::traces;

use super::{
    listing::{Listing, assert_unbroken, assert_verdict, read_released},
    read_sources_with,
};

/// Lists the names of variables in source files that read the environment.
fn list_variables(sources: &[String]) -> Listing {
    let quoted =
        Regex::new(r#"(env = |env!\()?"([A-Z]{2,}(?:_[A-Z]+)+|[a-z]+_proxy|KUBECONFIG|HOME|TERM)""#).unwrap();
    let found = sources.iter().flat_map(|text| quoted.captures_iter(text));
    let listing = RefCell::new(Listing::default());
    for name in found.filter(|name| name.get(1).is_none()) {
        listing.borrow_mut().add(&name[2], []);
    }
    // The names of the trace exporter are put together at run time.
    let record = |name: &str| {
        listing.borrow_mut().add(name, []);
        (name == "OTEL_EXPORTER_OTLP_ENDPOINT").then(|| "http://127.0.0.1:4317".to_owned())
    };
    traces::endpoint(&record).unwrap();
    listing.into_inner()
}

#[test]
fn the_program_keeps_reading_its_released_variables() {
    let now = list_variables(&read_sources_with("env::var"));
    assert_unbroken(&read_released("variables", || now.clone()).find_breaks(&now));
}

#[test]
fn a_renamed_variable_is_found_and_a_new_one_passes() {
    let sources = read_sources_with("env::var");
    for (to, expected) in [
        (r#""NO_COLOUR""#, "NO_COLOR: is gone"),
        (r#""NO_COLOR", "NO_COLOUR""#, ""),
    ] {
        let planted: Vec<_> = sources
            .iter()
            .map(|text| text.replace(r#""NO_COLOR""#, to))
            .collect();
        assert_verdict(
            to,
            &list_variables(&sources).find_breaks(&list_variables(&planted)),
            expected,
        );
    }
}
