//! Stories about the list of Tyk's settings, on a gateway that has them.

use std::{
    io::{BufReader, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    thread,
    time::Duration,
};

use super::{
    filters::with_rules,
    site::{on_a_real_gateway, service},
    wire,
};

const EVENTS: usize = 30;
const EVENT: &str = "data: tick\n\n";

/// Answers a path that ends in `late` after 45 s, and any other with events for 150 s.
fn answer_slowly(mut stream: TcpStream) -> Option<()> {
    if wire::read_request(&stream)?.start.contains("late ") {
        thread::sleep(Duration::from_secs(45));
        return write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nlate").ok();
    }
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/event-stream\r\n\r\n"
    )
    .ok()?;
    for _ in 0..EVENTS {
        thread::sleep(Duration::from_secs(5));
        stream.write_all(EVENT.as_bytes()).ok()?;
    }
    Some(())
}

/// Returns the status and the body, or `None` if the answer breaks off.
fn ask_patiently(gateway: SocketAddr, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(gateway).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(90))).unwrap();
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    wire::read_answer(&mut BufReader::new(stream), false).map(|answer| (answer.status, answer.body))
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn an_answer_after_45_seconds_and_a_stream_of_150_seconds_arrive() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let backend = TcpListener::bind("127.0.0.1:0").unwrap();
        site.apply(service("red/a", &backend.local_addr().unwrap().to_string()));
        thread::spawn(move || {
            for stream in backend.incoming().flatten() {
                thread::spawn(move || answer_slowly(stream));
            }
        });
        site.apply([with_rules(
            "[{}, {matches: [{path: {value: /timed}}], timeouts: {request: 300s}}]",
        )]);
        let gateway = site.gateway.address();
        let clients = ["/late", "/timed/late", "/events", "/timed/events"]
            .map(|path| thread::spawn(move || ask_patiently(gateway, path)));
        let late = Some((200, "late".to_owned()));
        let events = Some((200, EVENT.repeat(EVENTS)));
        assert_eq!(
            clients.map(|client| client.join().unwrap()),
            [late.clone(), late, events.clone(), events]
        );
    });
}

/// With `skip_target_path_escaping`, the first two requests would keep their prefix.
#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_prefix_is_removed_however_the_client_escapes_it() {
    on_a_real_gateway("all", |site| {
        site.apply([with_rules(
            "
- matches: [{path: {value: /cut}}]
  filters: &cut [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
- matches: [{path: {value: /@scope}}]
  filters: *cut",
        )]);
        let found = ["/%63ut/x", "/%40scope/x", "/cut/a%2Fb"]
            .map(|path| site.ask(&format!("GET h{path}"), &[]).target());
        assert_eq!(found, ["/x", "/x", "/a%2Fb"]);
    });
}
