//! Sends one request to the API server and returns its status and body. Interprets neither.

use std::time::Duration;

use kube::{Client, client::Body};

use crate::cli::connect::one_line;

/// Sends a request; the error says why no answer came.
pub(super) async fn exchange(
    client: &Client,
    request: http::Request<Vec<u8>>,
    limit: Duration,
) -> Result<(u16, Vec<u8>), String> {
    let answer = async {
        let response = client.send(request.map(Body::from)).await?;
        let status = response.status().as_u16();
        Ok::<_, kube::Error>((status, response.into_body().collect_bytes().await?.into()))
    };
    match tokio::time::timeout(limit, answer).await {
        Ok(answer) => answer.map_err(|error| describe_root_cause(&error)),
        Err(_) => Err(format!("no answer within {} s", limit.as_secs())),
    }
}

/// Returns the innermost cause of an error, such as "Connection refused". The outer ones name only libraries' layers.
pub(super) fn describe_root_cause(error: &dyn std::error::Error) -> String {
    error
        .source()
        .map_or_else(|| one_line(error), describe_root_cause)
}
