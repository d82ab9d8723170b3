//! The task pages whose tables need more than one plain request: tokens, rate limits and WebSockets.
//! The stand-in verifies no token and counts no request, so only a real gateway gets those requests.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::Duration,
};

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256, SigningKey as _};
use routewright_tyk::access::policy::{self, NamedRoute};
use serde_json::{Value, json};

use super::{
    filters::with_rules,
    pages::{apply_manifests, find_block, furnish, list_rows, read_section},
    site::{Site, on_a_real_gateway, on_each_gateway, service, yaml},
};

/// Starts a server on loopback, and returns its authority. `answer` gets the request's head in lower case.
pub(super) fn start_server(answer: impl Fn(&[String], &mut BufReader<TcpStream>) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let authority = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(stream);
            answer(&read_head(&mut reader), &mut reader);
        }
    });
    authority
}

fn read_head(reader: &mut BufReader<TcpStream>) -> Vec<String> {
    let lines = reader.lines().map_while(Result::ok);
    let head = lines.take_while(|line| !line.is_empty());
    head.map(|line| line.to_lowercase()).collect()
}

fn encode_base64url(bytes: &[u8]) -> String {
    let standard = serde_json::to_value(ByteString(bytes.to_vec())).unwrap();
    let standard = standard.as_str().unwrap().trim_end_matches('=');
    standard.replace('+', "-").replace('/', "_")
}

pub(crate) fn sign_token(key: &KeyPair, claims: &Value) -> String {
    let parts = [&json!({"alg": "RS256", "typ": "JWT", "kid": "one"}), claims];
    let signed = parts.map(|part| encode_base64url(part.to_string().as_bytes()));
    let signed = signed.join(".");
    let signature = encode_base64url(&key.sign(signed.as_bytes()).unwrap());
    format!("Bearer {signed}.{signature}")
}

pub(super) fn build_key_set(key: &KeyPair) -> Value {
    // The DER of a 2048-bit key has 9 bytes before the modulus, and ends with the exponent 65537.
    let modulus = encode_base64url(&key.public_key_raw()[9..9 + 256]);
    let key = json!({"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "one", "n": modulus, "e": "AQAB"});
    json!({"keys": [key]})
}

/// Serves the public key as a key set, and returns the URL.
pub(crate) fn publish_key(key: &KeyPair) -> String {
    let keys = build_key_set(key);
    let authority = start_server(move |_, stream| {
        let _ = write!(
            stream.get_mut(),
            "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{keys}"
        );
    });
    format!("http://{authority}/keys")
}

#[test]
fn the_manifests_of_the_pages_about_tokens_and_rate_limits_are_accepted() {
    for heading in ["Verify JSON Web Tokens", "Limit the rate of requests"] {
        on_each_gateway("", |site| {
            furnish(site, false);
            apply_manifests(site, &read_section("definitions", heading));
        });
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_page_about_tokens_admits_only_a_valid_token() {
    let [key, other_key] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap());
    let page = read_section("definitions", "Verify JSON Web Tokens")
        .replace("https://login.example.com/keys", &publish_key(&key));
    let sign = |key: &KeyPair, claim: &str, value: Value| {
        let mut claims = json!({"iss": "https://login.example.com", "aud": "shop", "exp": 4_000_000_000_u64});
        claims["sub"] = json!("ada");
        claims["azp"] = json!("shop-web");
        claims[claim] = value;
        sign_token(key, &claims)
    };
    on_a_real_gateway("", |site| {
        furnish(site, false);
        apply_manifests(site, &page);
        let ask = |token: Option<String>| {
            let header = token.iter().map(|token| ("Authorization", token.as_str()));
            site.ask("GET shop.example.com/orders", &header.collect::<Vec<_>>())
        };
        let valid = sign(&key, "sub", json!("ada"));
        assert_eq!(ask(Some(valid.clone())).status, 500, "without the policy");
        let (_, section) = page.split_once("### Create the policy").unwrap();
        let object = serde_json::from_value(yaml(find_block(section, "yaml"))).unwrap();
        let route = NamedRoute::Ours(site.cluster.verdict("shop/shop").clone().into());
        let routes = [(policy::list_routes(&object).remove(0), route)];
        let granted = policy::grant(&object, &routes, &policy::list_planned(&routes));
        let policy = policy::build_document(&object, &granted.id, &granted.grants[0]).document
            [policy::POLICY]
            .to_string();
        let answer = site.gateway.control("POST", "/tyk/policies", policy.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.body);
        site.gateway.reload();
        for (row, cells) in list_rows(&page) {
            let answer = ask(match cells[0][0] {
                "valid" => Some(valid.clone()),
                "missing" => None,
                "expired" => Some(sign(&key, "exp", json!(1_000_000_000))),
                "signed with another key" => Some(sign(&other_key, "sub", json!("ada"))),
                "of another issuer" => Some(sign(&key, "iss", json!("https://other.example.com"))),
                "for another audience" => Some(sign(&key, "aud", json!("bank"))),
                "of another client" => Some(sign(&key, "azp", json!("other"))),
                other => panic!("no token is {other}"),
            });
            assert_eq!(answer.status.to_string(), cells[1][0], "{row}: {}", answer.body);
        }
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_page_about_rate_limits_counts_each_api_by_itself() {
    let page = read_section("definitions", "Limit the rate of requests");
    on_a_real_gateway("", |site| {
        furnish(site, false);
        apply_manifests(site, &page);
        for (row, cells) in list_rows(&page) {
            for count in 1..=cells[1][0].parse::<u32>().unwrap() {
                let status = site.ask(cells[0][0], &[]).status;
                assert_eq!(status.to_string(), cells[2][0], "request {count} of {row}");
            }
        }
    });
}

/// Starts a backend that echoes one line of a WebSocket, and refuses every other upgrade.
fn start_chat() -> String {
    start_server(|head, stream| {
        let mut out = stream.get_ref().try_clone().unwrap();
        if head.iter().any(|line| line == "upgrade: websocket") {
            let _ = out.write_all(
                b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
            );
            if let Some(Ok(line)) = stream.lines().next() {
                let _ = writeln!(out, "{line}");
            }
        } else if head.iter().any(|line| line.starts_with("upgrade:")) {
            let _ = out.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
        } else {
            let _ = out.write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n");
        }
    })
}

/// Returns the status of a handshake. After 101, data must flow.
fn shake_hands(site: &Site, host: &str, path: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(site.gateway.address()).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    write!(
        stream,
        "GET /{path} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n"
    )
    .unwrap();
    let mut reader = BufReader::new(stream);
    let status = read_head(&mut reader)[0].split(' ').nth(1).unwrap().to_owned();
    if status == "101" {
        reader.get_mut().write_all(b"ping\n").unwrap();
        assert_eq!(reader.lines().next().unwrap().unwrap(), "ping");
    }
    status
}

#[test]
fn a_service_that_speaks_websocket_gets_the_handshake_of_firefox_and_no_offer_of_h2c() {
    // Without `HTTP2-Settings`, Tyk answers in HTTP/1.1.
    const H2C: &str = "Connection: Upgrade\r\nUpgrade: h2c";
    const FIREFOX: &str = "Connection: keep-alive, Upgrade\r\nUpgrade: websocket";
    let chat = start_chat();
    on_each_gateway("all", |site| {
        let [mut declared, slice] = service("red/ws", &chat);
        declared["spec"]["ports"][0]["appProtocol"] = json!("kubernetes.io/ws");
        site.cluster.set([declared, slice]);
        site.cluster.set(service("red/plain", &chat));
        site.apply([with_rules(
            "
            - {matches: [{path: {value: /ws}}], backendRefs: [{name: ws, port: 80}]}
            - {matches: [{path: {value: /plain}}], backendRefs: [{name: plain, port: 80}]}
            - {matches: [{path: {value: /both}}], backendRefs: [{name: plain, port: 80}]}
            - {matches: [{path: {value: /both}, queryParams: [{name: a, value: b}]}], backendRefs: [{name: ws, port: 80}]}
            - matches: [{path: {value: /prefix}}]
              filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
              backendRefs: [{name: ws, port: 80}]
            - matches: [{path: {value: /host}}]
              filters: [{type: URLRewrite, urlRewrite: {hostname: other.test}}]
              backendRefs: [{name: ws, port: 80}]
            - {matches: [{path: {type: RegularExpression, value: '/regex/.*'}}], backendRefs: [{name: ws, port: 80}]}
            - matches: [{path: {value: /cors}}]
              filters: [{type: CORS, cors: {allowOrigins: ['https://page.test']}}]
              backendRefs: [{name: ws, port: 80}]
            ",
        )]);
        for path in ["ws", "both?a=b", "prefix/x", "host", "regex/x", "cors"] {
            assert_eq!(shake_hands(site, "h", path, H2C), "200", "{path}");
            assert_eq!(shake_hands(site, "h", path, FIREFOX), "101", "{path}");
            assert_eq!(
                shake_hands(site, "h", path, "Connection: keep-alive"),
                "200",
                "{path}"
            );
        }
        let offer = "Connection: keep-alive, Upgrade\r\nUpgrade: TLS/1.2";
        assert_eq!(shake_hands(site, "h", "plain", offer), "200");
    });
}

#[test]
fn the_page_about_websockets_upgrades_a_connection() {
    let page = read_section("limits-reference", "WebSockets");
    let chat = start_chat();
    on_each_gateway("header-match", |site| {
        furnish(site, false);
        site.cluster.set(service("shop/chat", &chat));
        apply_manifests(site, &page);
        for (row, cells) in list_rows(&page) {
            let (host, path) = cells[0][0].trim_start_matches("GET ").split_once('/').unwrap();
            assert_eq!(
                shake_hands(site, host, path, &cells[1].join("\r\n")),
                cells[2][0],
                "{row}"
            );
        }
    });
}

/// The two header filters that the manual offers, and the reasons why Routewright does not add them to every API.
#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_fixed_connection_or_encoding_also_changes_other_requests() {
    // Tyk accepts an offer of HTTP/2 itself, and then proxies the request that made it.
    const OFFER: &str = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n";
    on_a_real_gateway("", |site| {
        let (sender, heads) = mpsc::channel();
        let backend = start_server(move |head, stream| {
            let _ = sender.send(head.join("\n"));
            let _ = stream
                .get_mut()
                .write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n");
        });
        site.cluster.set(service("red/a", &backend));
        let address = site.gateway.address();
        let relay = |lines: &str| {
            let mut stream = TcpStream::connect(address).unwrap();
            write!(stream, "GET / HTTP/1.1\r\nHost: h\r\n{lines}\r\n").unwrap();
            heads.recv_timeout(Duration::from_secs(30)).unwrap()
        };
        site.apply([with_rules("- {}")]);
        assert!(!relay(OFFER).contains("upgrade"));
        // Tyk unpacks the answer whenever it has asked for gzip by itself.
        assert!(relay("").contains("accept-encoding: gzip"));

        let set = "[{name: Connection, value: Upgrade}, {name: Accept-Encoding, value: identity}]";
        site.apply([with_rules(&format!(
            "- filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {{set: {set}}}}}]"
        ))]);
        let offered = relay(OFFER);
        assert!(
            offered.contains("connection: upgrade") && offered.contains("upgrade: h2c"),
            "{offered}"
        );
        for lines in ["", "Accept-Encoding: br\r\n"] {
            assert!(relay(lines).contains("accept-encoding: identity"));
        }
    });
}
