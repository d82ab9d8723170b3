//! Hand-written documents in the shapes that the extensions use. Each story proves that the stand-in imitates one
//! mechanism of Tyk; translation has no part in them.

mod answers;
mod api;
mod chains;
mod clients;
mod cors;
mod forms;
mod hops;
mod listen_paths;
mod operation_keys;
mod ports;
mod rewrites;
mod scopes;
mod shields;
mod shown;
mod upstreams;
mod versions;

use crate::Story;

/// The stories of this folder that hold with any settings.
pub(crate) fn everywhere() -> Vec<(&'static str, Story)> {
    stories![operation_keys::raw_keys_match_in_tyks_order]
}

/// The stories of this folder for a gateway that runs no scripts.
pub(crate) fn without_scripts() -> Vec<(&'static str, Story)> {
    stories![answers::raw_a_script_fails_without_its_engine]
}

/// The other stories of this folder. They need raw header names, WebSockets and allowed ports.
pub(crate) fn stories() -> Vec<(&'static str, Story)> {
    stories![
        listen_paths::raw_templates_match_exactly_or_by_segment,
        listen_paths::raw_the_length_of_a_name_is_a_rank,
        listen_paths::raw_host_templates,
        listen_paths::raw_operations_under_a_template,
        listen_paths::raw_strip_under_a_template,
        chains::raw_an_internal_api_serves_only_through_another,
        chains::raw_an_internal_api_authenticates,
        chains::raw_validation_needs_a_literal_listen_path,
        chains::raw_triggers_choose_a_version,
        chains::raw_query_conditions,
        chains::raw_request_ids_spread_requests,
        chains::raw_a_version_may_be_any_api_or_none,
        chains::raw_a_second_versioned_api_reuses_the_name,
        chains::raw_versions_by_header,
        chains::raw_absolute_targets,
        versions::raw_a_default_version_forwards_every_request,
        versions::raw_a_preflight_names_a_version,
        rewrites::raw_a_failed_trigger_leaves_its_captures,
        rewrites::raw_groups_are_replaced_in_order,
        rewrites::raw_an_absolute_target_passes_the_load_balancer,
        rewrites::raw_a_loop_reaches_internal_operations,
        hops::raw_a_hop_parses_the_decoded_path,
        hops::raw_a_method_outside_openapi_names_a_version,
        cors::raw_cors_marks_answers,
        cors::raw_cors_answers_preflights,
        cors::raw_options_pass_every_middleware,
        forms::raw_context_variables_damage_forms,
        shields::raw_a_key_without_a_parameter_hides_validation_and_mocks,
        scopes::raw_scopes_need_the_openapi_router,
        clients::raw_tokens_need_their_key_claims_and_policy,
        clients::raw_the_backend_gets_claims_and_metadata_in_place_of_the_credential,
        clients::raw_a_subject_has_one_counter_unless_its_policy_is_per_api,
        clients::raw_a_key_gets_the_most_generous_limits_of_its_policies,
        answers::raw_redirects_from_variables,
        answers::raw_cors_by_mock_and_response_headers,
        answers::raw_a_lower_case_name_adds_a_line,
        upstreams::raw_timeouts,
        upstreams::raw_a_second_hop_changes_the_host,
        upstreams::raw_targets_on_another_port_of_the_gateway,
        upstreams::raw_targets_run_in_list_order,
        upstreams::raw_h2c,
        upstreams::raw_websockets,
        ports::raw_ports_open_and_close_at_reloads,
        ports::raw_listen_paths_collide_across_ports,
        ports::raw_certificates_count_per_port,
        shown::raw_get_keeps_most_of_a_chain,
        shown::raw_get_keeps_versions_cors_and_templates,
        shown::raw_get_changes_rules_under_a_plain_key,
        shown::raw_get_spells_durations_anew,
        shown::raw_refusals_of_the_new_fields,
    ]
}
