//! No order of creating, renaming and deleting its objects opens a protected route. The scenario `tyk_protected` plays the same
//! orders on two Pods.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use routewright_fixtures::orders::{Expectation, Move, Setting};
use serde_json::{Value, json};

use super::{
    access::ask,
    operated::{Operated, await_text, on_each_tyk},
    wire::Echo,
};

impl Operated {
    fn apply_in_shop(&self, mut object: Value) {
        object["metadata"]["namespace"] = json!("shop");
        self.server.apply_as("story", object);
    }

    #[track_caller]
    fn await_status(&self, host: &str, credential: &str, wanted: u16) {
        let look = || format!("{host}: {}", ask(self.http, &format!("{host}/"), credential));
        await_text(&format!("{host}: {wanted}"), look);
    }

    fn await_expected(&self, expected: &Expectation) {
        self.await_status(&expected.host, "", expected.anonymous);
        if let Some(secret) = &expected.secret {
            await_text("true", || {
                self.server.get("Secret", "shop", secret).is_some().to_string()
            });
            let key = self.read_generated(secret.trim_end_matches("-tyk-key"));
            self.await_status(&expected.host, &key, 200);
        }
    }

    /// With `waits`, Tyk loads each move and every host is asked before the next move follows. `rounds` counts those requests.
    fn play(&self, setting: &Setting, waits: bool, rounds: &AtomicUsize) {
        let mut sentinels = 0..;
        for phase in setting.list_phases() {
            println!("{}", phase.name);
            for (moves, number) in phase.beats.into_iter().zip(&mut sentinels) {
                for one in moves {
                    match one {
                        Move::Apply(object) => self.apply_in_shop(object),
                        Move::Delete { kind, name } => assert!(self.server.delete(&kind, "shop", &name)),
                    }
                }
                if waits {
                    let (host, route) = setting.build_sentinel(number);
                    self.apply_in_shop(route);
                    self.await_status(&host, "", 200);
                    let wanted = rounds.load(Ordering::SeqCst) + 2;
                    await_text("true", || (rounds.load(Ordering::SeqCst) >= wanted).to_string());
                }
            }
            phase
                .expected
                .iter()
                .for_each(|expected| self.await_expected(expected));
        }
    }
}

fn play_under_anonymous_traffic(waits: bool) {
    on_each_tyk(&json!({}), |site| {
        let setting = Setting {
            prefix: "order",
            parent: json!({"name": "edge", "namespace": "infra"}),
            jwks_uri: format!("http://{}/keys", Echo::start("keys").authority),
        };
        let hosts = setting.list_phases().remove(0).expected;
        let (is_over, rounds, port) = (AtomicBool::new(false), AtomicUsize::new(0), site.http);
        // The port opens with its first route.
        let (host, route) = setting.build_sentinel(usize::MAX);
        site.apply_in_shop(route);
        await_text("true", || {
            std::net::TcpStream::connect(("127.0.0.1", port))
                .is_ok()
                .to_string()
        });
        site.await_status(&host, "", 200);
        std::thread::scope(|scope| {
            let traffic = scope.spawn(|| {
                let mut opened = std::collections::BTreeSet::new();
                while !is_over.load(Ordering::SeqCst) {
                    let is_open = |host: &&String| ask(port, &format!("{host}/"), "") < 400;
                    opened.extend(hosts.iter().map(|one| &one.host).filter(is_open));
                    rounds.fetch_add(1, Ordering::SeqCst);
                    std::thread::sleep(std::time::Duration::from_millis(20));
                }
                opened
            });
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                site.play(&setting, waits, &rounds)
            }));
            is_over.store(true, Ordering::SeqCst);
            assert_eq!(traffic.join().unwrap(), [].into());
            outcome.unwrap();
        });
    });
}

#[test]
fn no_state_between_two_writes_opens_a_protected_route() {
    play_under_anonymous_traffic(true);
}

#[test]
fn no_burst_of_writes_opens_a_protected_route() {
    play_under_anonymous_traffic(false);
}
