//! Ways to a backend: timeouts, a forward proxy, load balancing, HTTP/2 without TLS, and WebSockets.

use std::{
    convert::Infallible,
    io::{BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    time::Duration,
};

use http::{Request, Response};
use hyper::{body::Incoming, client, server, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::json;

use super::{
    api::{Api, error, get, load, rewrite, served_by, story, trigger, url},
    rewrites::rule,
};
use crate::{Backends, Case, tyk_gateway::allowed_port};

/// Starts a backend that gives each connection to `serve` on a thread of its own, and returns its address.
fn backend(serve: fn(TcpStream)) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || serve(stream));
        }
    });
    address
}

pub(super) fn raw_timeouts(_: &Backends) -> Case {
    let slow = backend(|mut stream| {
        read_head(&mut BufReader::new(&stream));
        std::thread::sleep(Duration::from_secs(1));
        let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n");
    });
    let slow = format!("http://{slow}");
    let limit = |duration| json!({"enforceTimeout": {"enabled": true, "duration": duration}});
    let limited = |api: Api, duration| api.with(json!({"upstream": limit(duration)}));
    let apis = [
        limited(Api::site("time-short", &slow), "50ms"),
        limited(Api::site("time-zero", &slow), "0s"),
        limited(Api::site("time-operation", &slow), "50ms").operations(&["get"], limit("1m")),
        Api::site("time-inner", "tyk://time-short"),
        limited(Api::site("time-outer", "tyk://time-zero"), "50ms"),
    ];
    story(apis, |gateway| {
        for host in ["time-short.test", "time-inner.test"] {
            assert_eq!(
                error(&get(gateway, host, "/")),
                "504 Upstream service reached hard timeout."
            );
        }
        // Only the API that calls the backend limits the time.
        for host in ["time-zero.test", "time-operation.test", "time-outer.test"] {
            assert_eq!(get(gateway, host, "/").status, 204, "{host}");
        }
    })
}

pub(super) fn raw_a_second_hop_changes_the_host(backends: &Backends) -> Case {
    let backend = url(&backends.a);
    Case::new([], move |gateway| {
        let through = |id, upstream, proxy: &str| {
            let fields =
                json!({"preserveHostHeader": {"enabled": false}, "proxy": {"enabled": true, "url": proxy}});
            Api::site(id, upstream).with(json!({"upstream": fields}))
        };
        let second = |id, path| Api::new(id, path, &backend).listen(path, true).marked();
        let port = allowed_port();
        let apis = [
            through("hop-direct", "http://wanted.example.org", &backend),
            through(
                "hop",
                "http://wanted.example.org/rw-hop",
                &format!("http://{}", gateway.address()),
            ),
            second("hop-second", "/rw-hop"),
            through(
                "hop-port",
                "http://wanted.example.org/rw-port",
                &format!("http://127.0.0.1:{port}"),
            ),
            second("hop-port-second", "/rw-port").port(port, "http"),
        ];
        load(gateway, &apis);
        assert_eq!(
            get(gateway, "hop-direct.test", "/one?q").target(),
            "http://wanted.example.org/one?q"
        );
        for id in ["hop", "hop-port"] {
            for target in ["/", "/?x=1", "/one/", "/a%2Fb?b=2&a=%zz"] {
                let answer = gateway.send("POST", target, &[("Host", &format!("{id}.test"))], "body");
                assert_eq!(served_by(&answer), format!("{id}-second"));
                let echo = answer.echo();
                let seen = [
                    &echo["target"],
                    &echo["body"],
                    &echo["headers"]["host"],
                    &echo["headers"]["x-forwarded-for"],
                ];
                assert_eq!(
                    seen,
                    [target, "body", "wanted.example.org", "127.0.0.1, 127.0.0.1"]
                );
            }
        }
    })
}

pub(super) fn raw_targets_on_another_port_of_the_gateway(backends: &Backends) -> Case {
    let port = allowed_port();
    let second = |name: &str, client: Option<bool>| {
        let path = format!("/rw-{name}");
        let api = Api::new(&format!("share-{name}"), &path, &url(&backends.a));
        let changes = client.map(|enabled| json!({"enabled": enabled, "remove": ["X-Forwarded-For"]}));
        let api = api.listen(&path, true).port(port, "http");
        changes.into_iter().fold(api, |api, changes| {
            api.global(json!({"transformRequestHeaders": changes}))
        })
    };
    let targets = ["added", "kept", "dropped"].map(|name| format!("http://127.0.0.1:{port}/rw-{name}"));
    let apis = [
        Api::site("share", &targets[0]).balanced(&targets.each_ref().map(String::as_str)),
        second("added", None),
        second("kept", Some(false)),
        second("dropped", Some(true)),
    ];
    story(apis, |gateway| {
        for target in ["/", "/one/", "/a%2Fb/50%25?b=2&a=%zz"] {
            for hops in [
                Some("192.0.2.1, 127.0.0.1, 127.0.0.1"),
                Some("192.0.2.1, 127.0.0.1"),
                None,
            ] {
                let sent = [("Host", "share.test"), ("X-Forwarded-For", "192.0.2.1")];
                let echo = gateway.ask_with("GET", target, &sent).echo();
                assert_eq!(
                    [&echo["target"], &echo["headers"]["host"]],
                    [target, "share.test"]
                );
                assert_eq!(echo["headers"]["x-forwarded-for"].as_str(), hops);
            }
        }
    })
}

pub(super) fn raw_targets_run_in_list_order(backends: &Backends) -> Case {
    let (a, b) = (url(&backends.a), url(&backends.b));
    story(
        [Api::site("turns", &a).balanced(&[&a, &b, &a, &a, &b])],
        |gateway| {
            let turn = |_| {
                get(gateway, "turns.test", "/").echo()["backend"]
                    .as_str()
                    .unwrap()
                    .to_owned()
            };
            assert_eq!((0..5).map(turn).collect::<String>(), "abaab");
            // GET merges equal targets, and leaves the running order alone.
            let shown = gateway.get("turns");
            let targets = shown["x-tyk-api-gateway"]["upstream"]["loadBalancing"]["targets"]
                .as_array()
                .unwrap();
            let mut weights: Vec<_> = targets
                .iter()
                .map(|one| one["weight"].as_u64().unwrap())
                .collect();
            weights.sort_unstable();
            assert_eq!(weights, [2, 3]);
            assert_eq!((0..5).map(turn).collect::<String>(), "abaab");
        },
    )
}

/// Runs `work` with a connection on a runtime of its own.
fn with_runtime<T>(stream: TcpStream, work: impl AsyncFnOnce(TokioIo<tokio::net::TcpStream>) -> T) -> T {
    stream.set_nonblocking(true).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async { work(TokioIo::new(tokio::net::TcpStream::from_std(stream).unwrap())).await })
}

pub(super) fn raw_h2c(backends: &Backends) -> Case {
    let only_http2 = backend(|stream| {
        let service = service_fn(async |request: Request<Incoming>| {
            let seen = format!("{} {}", request.method(), request.uri());
            Ok::<_, Infallible>(
                Response::builder()
                    .header("x-seen", seen)
                    .body(String::new())
                    .unwrap(),
            )
        });
        let builder = server::conn::http2::Builder::new(TokioExecutor::new());
        let _ = with_runtime(stream, async |io| builder.serve_connection(io, service).await);
    });
    let h2c = format!("h2c://{only_http2}");
    let triggers = [trigger(&format!("{h2c}$1"), &[rule("query", "h2c", "^$")])];
    let mixed = |id| {
        Api::site(id, &url(&backends.a)).operations(&["get"], json!({"urlRewrite": rewrite("$1", &triggers)}))
    };
    let apis = [
        Api::site("h2c", &h2c),
        Api::site("h2c-outer", "tyk://h2c"),
        Api::site("h2c-as-http", &format!("http://{only_http2}")),
        Api::site("h2c-balanced", &h2c).balanced(&[&h2c]),
        Api::site("h2c-upper", &h2c).balanced(&[&h2c.to_uppercase()]),
        mixed("h2c-first"),
        mixed("h2c-second"),
        Api::site("h2c-client", &url(&backends.a)),
    ];
    story(apis, |gateway| {
        for host in ["h2c.test", "h2c-outer.test:81", "h2c-upper.test"] {
            let answer = gateway.send("POST", "/a%2Fb?x=%zz", &[("Host", host)], "body");
            assert_eq!(
                answer.header("x-seen"),
                Some(format!("POST http://{host}/a%2Fb?x=%zz").as_str())
            );
        }
        for host in ["h2c-as-http.test", "h2c-balanced.test"] {
            assert_eq!(get(gateway, host, "/").status, 500, "{host}");
        }
        // The first request of an API decides the protocol to all of its backends.
        for (host, targets) in [
            ("h2c-first.test", ["/?h2c", "/"]),
            ("h2c-second.test", ["/", "/?h2c"]),
        ] {
            assert_eq!(
                targets.map(|target| get(gateway, host, target).status),
                [200, 500],
                "{host}"
            );
        }
        // The listener takes HTTP/2 with prior knowledge, whatever the backend speaks.
        with_runtime(TcpStream::connect(gateway.address()).unwrap(), async |io| {
            let (mut sender, connection) = client::conn::http2::handshake(TokioExecutor::new(), io)
                .await
                .unwrap();
            tokio::spawn(connection);
            for (host, header) in [("h2c.test", "x-seen"), ("h2c-client.test", "x-echo")] {
                let request = Request::get(format!("http://{host}/x"))
                    .body(String::new())
                    .unwrap();
                let response = sender.send_request(request).await.unwrap();
                assert!(response.headers().contains_key(header), "{response:?}");
            }
        });
    })
}

/// Reads the head of a message, in lower case.
fn read_head(reader: &mut BufReader<&TcpStream>) -> Vec<String> {
    let lines = reader.lines().map_while(Result::ok);
    lines
        .take_while(|line| !line.is_empty())
        .map(|line| line.to_lowercase())
        .collect()
}

/// Asks for an upgrade and returns the status. After a 101 a line must come back from the backend.
fn upgrade(gateway: SocketAddr, host: &str, connection: &str) -> String {
    let stream = TcpStream::connect(gateway).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let head =
        format!("GET /ws HTTP/1.1\r\nHost: {host}\r\nConnection: {connection}\r\nUpgrade: websocket\r\n\r\n");
    (&stream).write_all(head.as_bytes()).unwrap();
    let mut reader = BufReader::new(&stream);
    let status = read_head(&mut reader)[0].split(' ').nth(1).unwrap().to_owned();
    if status == "101" {
        (&stream).write_all(b"ping\n").unwrap();
        assert_eq!(reader.lines().next().unwrap().unwrap(), "ping");
    }
    status
}

pub(super) fn raw_websockets(_: &Backends) -> Case {
    let echo = backend(|stream| {
        let mut reader = BufReader::new(&stream);
        if read_head(&mut reader)
            .iter()
            .any(|line| line == "upgrade: websocket")
        {
            let head =
                b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
            let _ = (&stream).write_all(head);
            let _ = std::io::copy(&mut reader, &mut &stream);
        } else {
            let _ = (&stream).write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n");
        }
    });
    let apis = [
        Api::site("socket", &format!("http://{echo}")),
        Api::site("socket-scheme", &format!("ws://{echo}")),
        Api::selector("socket-chain", "/rw-a$1", &[]),
        Api::dispatcher("socket-chain-d", &[("rw-a", "socket")]),
    ];
    story(apis, |gateway| {
        for host in ["socket.test", "socket-scheme.test", "socket-chain.test"] {
            assert_eq!(upgrade(gateway.address(), host, "Upgrade"), "101", "{host}");
            assert_eq!(get(gateway, host, "/ws").status, 204, "{host}");
        }
        // Limit: Tyk drops the upgrade if `Connection` is a list.
        assert_eq!(
            upgrade(gateway.address(), "socket.test", "keep-alive, Upgrade"),
            "204"
        );
    })
}
