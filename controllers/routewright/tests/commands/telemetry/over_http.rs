//! OTLP over HTTP, and the warnings in the log.

use std::sync::{Arc, Mutex};

use axum::{Router, body::Bytes, http::HeaderMap, routing::post};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;

use super::{FLAGS, cluster, collector::nowhere, eventually, garage};
use crate::process::{Folder, Running, on_a_socket};

#[tokio::test(flavor = "multi_thread")]
async fn spans_arrive_by_http_and_faults_are_warnings() {
    for (variable, given, path) in [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "/base/", "/base/v1/traces"),
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "/own", "/own"),
    ] {
        // Given a receiver at one path, a failing Garage, and two variables that cannot take effect
        let received = Arc::new(Mutex::new(None));
        let kept = Arc::clone(&received);
        let receiver =
            post(async move |headers: HeaderMap, body: Bytes| *kept.lock().unwrap() = Some((headers, body)));
        let listener = tokio::net::TcpListener::bind(nowhere()).await.unwrap();
        let endpoint = format!("http://{}{given}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().route(path, receiver)).into_future());
        let (folder, server) = (Folder::new(), cluster(garage().await));
        let variables = [
            (variable, endpoint.as_str()),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "x-tenant=web%20shop"),
            ("OTEL_BSP_SCHEDULE_DELAY", "50"),
            ("OTEL_TRACES_SAMPLER", "sometimes"),
            ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", "/nowhere.pem"),
        ];
        // When the operator runs
        let flags = [FLAGS.as_slice(), &["--enable-garage-buckets"]].concat();
        let operator = Running::start_with(
            &folder,
            &format!("http://{}", on_a_socket(&server).await),
            &flags,
            &variables,
        );
        // Then spans arrive, and the log warns of all three faults
        let (headers, body) = eventually("an export", async || received.lock().unwrap().take()).await;
        assert_eq!(headers["x-tenant"], "web shop");
        let export = ExportTraceServiceRequest::decode(body).unwrap();
        assert!(!export.resource_spans[0].scope_spans[0].spans.is_empty());
        for part in ["OTEL_TRACES_SAMPLER", "CLIENT_CERTIFICATE", "AdminAPIUnreachable"] {
            eventually(part, async || {
                let log = operator.log_so_far();
                log.lines()
                    .find(|line| line.contains("WARN") && line.contains(part))
                    .map(drop)
            })
            .await;
        }
    }
}
