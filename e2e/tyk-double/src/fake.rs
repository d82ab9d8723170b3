//! A stand-in is set up and started here.

use std::{
    collections::BTreeMap,
    fmt, io,
    net::{Ipv4Addr, SocketAddr},
    ops::{Deref, RangeInclusive},
    time::Duration,
};

use serde_json::Value;

use crate::{document::EXTENSION, handle::Handle, keys::KeyRedis, server, switches::Switches};

/// Which of the two REST APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The open-source gateway: files and reloads.
    Gateway,
    /// Tyk Dashboard: a database, and no reloads.
    Dashboard,
}

/// A stand-in that is not started yet.
#[derive(Clone)]
pub struct Double {
    pub(crate) mode: Mode,
    pub(crate) secret: String,
    pub(crate) org: String,
    pub(crate) switches: Switches,
    pub(crate) tick: Duration,
    pub(crate) load_cost: Duration,
    pub(crate) write_cost: Duration,
    pub(crate) latency: Duration,
    pub(crate) duplicate_slugs: bool,
    pub(crate) user: Option<String>,
    pub(crate) denies_unknown_ids: bool,
    pub(crate) unknown_fields: Vec<String>,
    pub(crate) listen: SocketAddr,
    pub(crate) data: Option<SocketAddr>,
    pub(crate) tls: Option<SocketAddr>,
    pub(crate) ports: Vec<RangeInclusive<u16>>,
    pub(crate) log: bool,
    pub(crate) redis: Option<KeyRedis>,
    pub(crate) behind: Option<SocketAddr>,
    pub(crate) environment: BTreeMap<String, String>,
}

impl fmt::Debug for Double {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Double")
            .field("mode", &self.mode)
            .field("listen", &self.listen)
            .finish_non_exhaustive()
    }
}

impl Double {
    fn new(mode: Mode) -> Self {
        Self {
            mode,
            secret: "secret-of-the-double".to_owned(),
            org: "org1".to_owned(),
            switches: Switches::ON,
            tick: Duration::ZERO,
            load_cost: Duration::ZERO,
            write_cost: Duration::ZERO,
            latency: Duration::ZERO,
            duplicate_slugs: true,
            user: None,
            denies_unknown_ids: false,
            unknown_fields: Vec::new(),
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            data: None,
            tls: None,
            ports: Vec::new(),
            log: false,
            redis: None,
            behind: None,
            environment: BTreeMap::new(),
        }
    }

    /// An open-source gateway.
    pub fn gateway() -> Self {
        Self::new(Mode::Gateway)
    }

    /// A Dashboard, with a gateway behind it that serves at once.
    pub fn dashboard() -> Self {
        Self::new(Mode::Dashboard)
    }

    /// Sets the secret that callers must send: `x-tyk-authorization`, or `Authorization` for the Dashboard.
    pub fn secret(mut self, secret: impl Into<String>) -> Self {
        self.secret = secret.into();
        self
    }

    /// The organisation of the Dashboard's user. `org1` if not said.
    pub fn org(mut self, org: impl Into<String>) -> Self {
        self.org = org.into();
        self
    }

    /// Settings of the gateway. All on if not said.
    pub fn switches(mut self, switches: Switches) -> Self {
        self.switches = switches;
        self
    }

    /// Distance of the moments at which asked reloads happen; a real gateway has 1 s. Zero (the default): at once.
    pub fn reload_tick(mut self, tick: Duration) -> Self {
        self.tick = tick;
        self
    }

    /// Time that a load takes per API; a real gateway needs about 1 ms. Zero if not said.
    pub fn load_cost(mut self, per_api: Duration) -> Self {
        self.load_cost = per_api;
        self
    }

    /// Time that a POST or PUT of a document takes, one after the other. A real gateway on two cores needs about 4 ms, however
    /// many clients write. Zero by default.
    pub fn write_cost(mut self, per_document: Duration) -> Self {
        self.write_cost = per_document;
        self
    }

    /// Time that each call of the REST API takes. Zero if not said.
    pub fn latency(mut self, latency: Duration) -> Self {
        self.latency = latency;
        self
    }

    /// `enable_duplicate_slugs` of the Dashboard: two APIs may have one listen path. On if not said.
    pub fn duplicate_slugs(mut self, allowed: bool) -> Self {
        self.duplicate_slugs = allowed;
        self
    }

    /// Gives the Dashboard's key to a user who is no admin and in no group. APIs of other owners answer 401 and are not listed.
    pub fn user(mut self, id: impl Into<String>) -> Self {
        self.user = Some(id.into());
        self
    }

    /// The Dashboard answers 401 for an unknown API id, as it does before 5.13.1 to a user who is no admin.
    pub fn denies_unknown_ids(mut self, denies: bool) -> Self {
        self.denies_unknown_ids = denies;
        self
    }

    /// Drops a field from every written document, as an older Tyk does. `pointer` starts in Tyk's extension.
    pub fn unknown_field(mut self, pointer: impl Into<String>) -> Self {
        self.unknown_fields.push(pointer.into());
        self
    }

    /// Removes the unknown fields from a written document.
    pub(crate) fn drop_unknown(&self, mut document: Value) -> Value {
        for (parent, key) in self
            .unknown_fields
            .iter()
            .filter_map(|pointer| pointer.rsplit_once('/'))
        {
            if let Some(Value::Object(fields)) = document.pointer_mut(&format!("/{EXTENSION}{parent}")) {
                fields.remove(key);
            }
        }
        document
    }

    /// Where REST API and data plane listen. A free port of 127.0.0.1 if not said.
    pub fn listen(mut self, address: SocketAddr) -> Self {
        self.listen = address;
        self
    }

    /// Another place for the data plane, without the REST API.
    pub fn data_listen(mut self, address: SocketAddr) -> Self {
        self.data = Some(address);
        self
    }

    /// The data plane over TLS, with the certificates of the store by server name.
    pub fn tls_listen(mut self, address: SocketAddr) -> Self {
        self.tls = Some(address);
        self
    }

    /// Adds a range to `ports_whitelist`, for HTTP and HTTPS: an API may name these ports in `server.port`.
    pub fn ports(mut self, range: RangeInclusive<u16>) -> Self {
        self.ports.push(range);
        self
    }

    /// A variable of the gateway's environment: `TYK_SECRET_X` is what `$secret_env.x` in a rewritten URL becomes.
    pub fn environment(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.environment.insert(name.into(), value.into());
        self
    }

    /// A front of the Tyk at this address, which answers all that the REST API is asked, and alone knows what it holds:
    /// here are the faults, the stops, the requests and the counts.
    pub fn before(mut self, tyk: SocketAddr) -> Self {
        self.behind = Some(tyk);
        self
    }

    /// Keeps the keys in the Redis at `host:port`, which other stand-ins may share.
    pub fn redis(mut self, address: String, password: String) -> Self {
        self.redis = Some(KeyRedis { address, password });
        self
    }

    /// One line on standard output per change. Off if not said.
    pub fn log(mut self, log: bool) -> Self {
        self.log = log;
        self
    }

    /// Starts it on the current tokio runtime without any listener: [`Handle::ask`] is the only way to it. Nothing of it
    /// touches the network, so it works in simulated time.
    pub fn start_unbound(self) -> Running {
        server::start_unbound(self)
    }

    /// Starts it on the current tokio runtime. An error is one of the listeners'.
    pub async fn start(self) -> io::Result<Running> {
        server::start(self).await
    }
}

/// A stand-in that answers, until it is dropped. Everything that a test does with it is in [`Handle`].
pub struct Running {
    pub(crate) handle: Handle,
    pub(crate) tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl fmt::Debug for Running {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.handle.fmt(f)
    }
}

impl Running {
    /// A handle that may outlive this value; what it is for has stopped then.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }
}

impl Deref for Running {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
        self.handle.stop();
    }
}
