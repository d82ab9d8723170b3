//! Test harness: the whole operator with its real actors, before a gateway in memory that takes the time that Tyk takes.
//! Meant for a paused clock. No assertion about the product.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use fake_apiserver::ApiServer;
use reconcile_kit::{metrics::Metrics, run::leadership::Leadership};
use routewright::app::{App, Overrides};
use routewright_tyk::{
    client::{Bundle, Listed, StoredCertificate, TykClient, TykError},
    contexts::KubeContexts,
    controllers::{self, Reach},
    sync::{Connector, Fleets, SyncSettings},
    verdict::{CertificateUse, Connection, Mode},
};
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    support::{self, OPERATOR},
    tyk_objects::{installed, route_named},
};

/// A gateway that takes 4 ms for each write, one write at a time, and reloads at the next tick of a second.
pub struct SlowGateway {
    began: Instant,
    writing: tokio::sync::Mutex<()>,
    files: Mutex<HashMap<String, Arc<str>>>,
    pub loaded: Mutex<HashMap<String, Arc<str>>>,
    pub reloads: AtomicUsize,
    /// No reload ends while this is set.
    pub is_stuck: AtomicBool,
}

impl SlowGateway {
    /// Replaces a text in every document, as another client's write and reload would.
    pub fn edit_documents(&self, from: &str, to: &str) {
        for documents in [&self.files, &self.loaded] {
            for text in documents.lock().unwrap().values_mut() {
                *text = text.replace(from, to).into();
            }
        }
    }

    /// Counts the served documents that hold a text.
    pub fn count_served(&self, text: &str) -> usize {
        let loaded = self.loaded.lock().unwrap();
        loaded.values().filter(|document| document.contains(text)).count()
    }
}

#[async_trait]
impl TykClient for SlowGateway {
    fn mode(&self) -> Mode {
        Mode::OpenSource
    }
    async fn get(&self, id: &str) -> Result<Option<Value>, TykError> {
        Ok(self
            .loaded
            .lock()
            .unwrap()
            .get(id)
            .map(|text| text.parse().unwrap()))
    }
    async fn list(&self) -> Result<Vec<Listed>, TykError> {
        Ok(Vec::new())
    }
    async fn write_document(&self, id: &str, document: &Value, _: bool) -> Result<(), TykError> {
        let _one = self.writing.lock().await;
        sleep(Duration::from_millis(4)).await;
        let text = document.to_string().into();
        self.files.lock().unwrap().insert(id.to_owned(), text);
        Ok(())
    }
    async fn delete(&self, id: &str) -> Result<bool, TykError> {
        self.files.lock().unwrap().remove(id);
        Ok(false)
    }
    async fn reload(&self) -> Result<(), TykError> {
        self.reloads.fetch_add(1, Ordering::SeqCst);
        loop {
            sleep_until(self.began + Duration::from_secs(self.began.elapsed().as_secs() + 1)).await;
            if !self.is_stuck.load(Ordering::SeqCst) {
                break;
            }
        }
        *self.loaded.lock().unwrap() = self.files.lock().unwrap().clone();
        Ok(())
    }
    async fn certificate(&self, _: &str) -> Result<Option<StoredCertificate>, TykError> {
        Ok(None)
    }
    async fn upload(&self, _: &str, _: &Bundle) -> Result<String, TykError> {
        panic!("there are no certificates")
    }
    async fn replace(&self, _: &str, _: &Bundle) -> Result<String, TykError> {
        panic!("there are no certificates")
    }
}

struct Direct(Arc<SlowGateway>);

#[async_trait]
impl Connector for Direct {
    async fn connect(&self, _: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        Ok(Arc::clone(&self.0) as Arc<dyn TykClient>)
    }
    async fn bundle(&self, _: &CertificateUse) -> Result<Bundle, TykError> {
        panic!("there are no certificates")
    }
}

pub struct Burst {
    pub server: ApiServer,
    pub tyk: Arc<SlowGateway>,
    pub leadership: Leadership,
    process: Option<App>,
}

impl Burst {
    pub async fn begin() -> Self {
        let tyk = Arc::new(SlowGateway {
            began: Instant::now(),
            writing: tokio::sync::Mutex::default(),
            files: Mutex::default(),
            loaded: Mutex::default(),
            reloads: AtomicUsize::new(0),
            is_stuck: AtomicBool::new(false),
        });
        let mut burst = Self {
            server: installed(),
            tyk,
            leadership: Leadership::fixed(true),
            process: None,
        };
        burst.start();
        sleep(Duration::from_secs(5)).await;
        burst
    }

    pub fn start(&mut self) {
        self.leadership = Leadership::fixed(true);
        let options = support::tyk_options(controllers::Options::default());
        let tyk = Arc::clone(&self.tyk);
        let overrides = Overrides {
            tyk: Some(Arc::new(move |context, drifted| {
                let connector = Arc::new(Direct(Arc::clone(&tyk)));
                let leadership = context.leadership.clone();
                let may_write = Arc::new(move || leadership.may_act());
                Reach {
                    sync: Arc::new(Fleets::new(
                        connector,
                        drifted,
                        may_write,
                        SyncSettings::default(),
                    )),
                    contexts: Arc::new(KubeContexts(context.client.clone())),
                }
            })),
            ..Overrides::default()
        };
        let client = self.server.client_as(OPERATOR);
        let app = routewright::app::start(
            client,
            self.leadership.clone(),
            Metrics::default(),
            &options,
            overrides,
        );
        self.process = Some(app.unwrap());
    }

    /// Stops the operator, which ends its leadership, and waits until its actors have noticed.
    pub async fn stop(&mut self) {
        self.process.take().unwrap().shutdown().await;
        sleep(Duration::from_secs(400)).await;
    }

    /// Creates routes with one API each, 500 a second.
    pub async fn create(&self, routes: usize) {
        for n in 0..routes {
            let route = route_named(
                &format!("route-{n:05}"),
                &format!("host-{n:05}.example.com"),
                &["/"],
            );
            self.server.create(route);
            sleep(Duration::from_millis(2)).await;
        }
    }

    /// Deletes these routes at the same rate.
    pub async fn delete(&self, routes: usize) {
        for n in 0..routes {
            self.server.delete("HTTPRoute", "shop", &format!("route-{n:05}"));
            sleep(Duration::from_millis(2)).await;
        }
    }

    /// Returns the number of reloads since the last call.
    pub fn take_reloads(&self) -> usize {
        self.tyk.reloads.swap(0, Ordering::SeqCst)
    }
}
