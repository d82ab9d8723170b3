// The hidden part of the module docs that show a whole example. `include!` allows no `//!` head.

/// Runs an example for a minute of paused time, and returns the status of its one Page. The Page is deleted at the end.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run_with_page<F>(run: impl FnOnce(kube::Client, tokio::time::Sleep) -> F) -> serde_json::Value
where
    F: Future<Output = Result<(), reconcile_kit::operator::StartError>>,
{
    let server = fake_apiserver::ApiServer::new();
    server.serve(fake_apiserver::ResourceDef::custom("example.org", "v1", "Page", "pages"));
    server.create(serde_json::json!({
        "apiVersion": "example.org/v1", "kind": "Page", "metadata": {"namespace": "default", "name": "docs"},
        "spec": {"text": "hello"},
    }));
    let sleep = |seconds| tokio::time::sleep(std::time::Duration::from_secs(seconds));
    let read_status = async {
        sleep(30).await;
        let page = server.get("Page", "default", "docs").unwrap();
        server.delete("Page", "default", "docs");
        page["status"].clone()
    };
    let (result, status) = tokio::join!(run(server.client(), sleep(60)), read_status);
    result.unwrap();
    status
}
