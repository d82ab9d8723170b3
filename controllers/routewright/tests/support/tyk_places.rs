//! Where tests find a Tyk over HTTP: the stand-in as gateway or Dashboard, or a Tyk Gateway that was given, behind the
//! stand-in as a front with its faults and stops. No assertion about the product.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
};

use routewright_tyk_double::{Double, Handle, Running};
use serde_json::{Value, json};

use crate::tyk_gateway::{Given, Switches, TykGateway, skip};

/// The credential in the Secret of the tests.
pub const CREDENTIAL: &str = "s3cret-credential";
/// Organisation of the tests.
pub const ORG: &str = "o1";

/// Which Tyk.
#[derive(Clone)]
pub enum Kind {
    /// The stand-in for a gateway without a socket, so that the clock can be paused.
    Unbound,
    Gateway,
    Dashboard,
    /// A real gateway; started when one is needed, used again by the same story.
    Tyk(Arc<Pool>),
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unbound | Self::Gateway => "Gateway",
            Self::Dashboard => "Dashboard",
            Self::Tyk(_) => "Tyk Gateway",
        })
    }
}

/// Real gateways that are started and not in use.
pub struct Pool {
    given: Given,
    idle: Mutex<Vec<TykGateway>>,
}

impl Kind {
    /// Provides a separate Tyk Gateway for each test. The error says why that is not possible.
    pub fn given() -> Result<Self, String> {
        Ok(Self::Tyk(Arc::new(Pool {
            given: Given::to_start()?,
            idle: Mutex::default(),
        })))
    }

    /// Like [`Self::given`], for a test that is skipped without a Tyk Gateway.
    pub fn given_or_skip() -> Option<Self> {
        Self::given().inspect_err(|why| skip::report(why)).ok()
    }

    /// Both kinds of stand-in, and a Tyk Gateway if one is given.
    pub fn all() -> Vec<Self> {
        let given = Self::given();
        [Self::Gateway, Self::Dashboard]
            .into_iter()
            .chain(given)
            .collect()
    }

    /// `env.mode` of a context that leads there.
    pub fn mode(&self) -> &'static str {
        match self {
            Self::Unbound | Self::Gateway | Self::Tyk(_) => "ce",
            Self::Dashboard => "pro",
        }
    }

    /// An empty Tyk.
    pub async fn start(&self) -> Place {
        let (double, behind) = match self {
            Self::Unbound | Self::Gateway => (Double::gateway(), None),
            Self::Dashboard => (Double::dashboard(), None),
            Self::Tyk(pool) => {
                let idle = pool.idle.lock().unwrap().pop();
                let tyk = idle.unwrap_or_else(|| TykGateway::start(&pool.given, Switches::On, CREDENTIAL));
                let front = Double::gateway().before(tyk.address);
                (front, Some((tyk, Arc::clone(pool))))
            }
        };
        let double = double.secret(CREDENTIAL).org(ORG);
        let running = match self {
            Self::Unbound => double.start_unbound(),
            _ => double.start().await.unwrap(),
        };
        let place = Place { running, behind };
        if let Some(tyk) = place.tyk() {
            tyk.empty();
            tyk.empty_store(ORG);
        }
        place
    }
}

/// A Tyk that answers.
pub struct Place {
    running: Running,
    behind: Option<(TykGateway, Arc<Pool>)>,
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some((tyk, pool)) = self.behind.take() {
            if std::thread::panicking() {
                tyk.show_log();
            }
            pool.idle.lock().unwrap().push(tyk);
        }
    }
}

impl Place {
    /// Where faults are made, and what it was asked.
    pub fn handle(&self) -> Handle {
        self.running.handle()
    }

    /// The address for the requests of clients.
    pub fn data_address(&self) -> std::net::SocketAddr {
        self.tyk().map_or(self.handle().data_address(), |tyk| tyk.address)
    }

    fn tyk(&self) -> Option<&TykGateway> {
        self.behind.as_ref().map(|(tyk, _)| tyk)
    }

    /// Documents as they are loaded, by id.
    pub fn loaded(&self) -> BTreeMap<String, Value> {
        match self.tyk() {
            Some(tyk) => tyk.documents(),
            None => self.handle().loaded(),
        }
    }

    /// Documents as they were written; of a Tyk Gateway, as they are loaded.
    pub fn files(&self) -> BTreeMap<String, Value> {
        match self.tyk() {
            Some(tyk) => tyk.documents(),
            None => self.handle().files(),
        }
    }

    /// Loads the written documents without a request from the operator.
    pub fn load(&self) {
        match self.tyk() {
            Some(tyk) => tyk.reload(),
            None => self.handle().load(),
        }
    }

    /// How many certificates its store has.
    pub fn certificates(&self) -> usize {
        match self.tyk() {
            Some(tyk) => tyk.certificates(ORG).len(),
            None => self.handle().certificates().len(),
        }
    }

    // --- behind the operator's back ---

    /// Everything that was written is gone.
    pub fn lose_files(&self) {
        match self.tyk() {
            Some(tyk) => tyk.empty(),
            None => self.handle().lose_files(),
        }
    }

    /// Creates and loads a document, as another client would. The document names its id.
    pub fn put(&self, document: Value) {
        match self.tyk() {
            Some(tyk) => {
                tyk.post(&document);
                tyk.reload();
            }
            None => self.handle().create(document),
        }
    }

    /// Changes the title of a document, as another client would.
    pub fn retitle(&self, id: &str, title: &str) {
        match self.tyk() {
            Some(tyk) => {
                let mut document = tyk.documents()[id].clone();
                document["info"]["title"] = json!(title);
                tyk.post(&document);
                tyk.reload();
            }
            None => assert!(self.handle().edit(id, |d| d["info"]["title"] = json!(title))),
        }
    }

    /// Removes a document, as another client would.
    pub fn remove(&self, id: &str) {
        match self.tyk() {
            Some(tyk) => {
                tyk.control("DELETE", &format!("/tyk/apis/oas/{id}"), b"");
                tyk.reload();
            }
            None => assert!(self.handle().remove(id)),
        }
    }
}
