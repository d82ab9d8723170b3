//! `routewright run`: flags and environment to options, then the operator until a signal. Every flag has an environment
//! variable; the flag wins.

use std::{net::SocketAddr, time::Duration};

use clap::{ArgAction, Args};
use kube::Client;
use reconcile_kit::{
    cache::Scope,
    dns::is_dns_label,
    http::{find_cluster_domain, find_dns_service},
    run::{
        LeaseTiming,
        probes::{Endpoint, ServeError},
    },
};
use tokio_util::sync::CancellationToken;

use super::{cluster_domain, connect, failure::Failure, logging, namespaces::WatchNamespaces};
use crate::app::{self, Options, Overrides};
use crate::telemetry::traces::{Traces, environment};
use routewright_garage::admin::AdminHttp;
use routewright_garage::facts::guards::{self, Guards};
use routewright_tyk::{
    self as tyk,
    controllers::{
        self,
        managed::{ImageSource, PlaneDefaults},
    },
    objects::Key,
};

/// Flags of `run`.
#[derive(Args, Clone, Debug)]
pub struct RunArgs {
    /// Make Ingresses for buckets that ask for one. Off: no right on Ingresses is needed and none is looked at.
    #[arg(long, env = "ENABLE_INGRESS", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_ingress: bool,

    /// Make HTTPRoutes for buckets that ask for one. Off: no right on HTTPRoutes is needed for it, and none is looked at.
    /// Gateway API on Tyk is another matter: --enable-tyk.
    #[arg(long, env = "ENABLE_GATEWAY_API", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_gateway_api: bool,

    /// Manage buckets in Garage too. Off: another operator does, and only exposure is done here.
    #[arg(long, env = "ENABLE_GARAGE_BUCKETS", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_garage_buckets: bool,

    /// Manage access keys in Garage and their Secrets from GarageKey objects. Off: Routewright writes no Secret.
    #[arg(long, env = "ENABLE_GARAGE_KEYS", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_garage_keys: bool,

    /// Gateway API on Tyk: serve GatewayClasses of --tyk-controller-name, with their Gateways and HTTPRoutes, by Tyk. Off:
    /// none is looked at for Tyk, and APIs in Tyk stay as they are. Not together with --watch-namespaces.
    #[arg(long, env = "ENABLE_TYK", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_tyk: bool,

    /// Report on TykOasApiDefinitions with targetRefs, also while --enable-tyk is off or Gateway API is not served; off:
    /// they are never touched. Left out: as --enable-tyk.
    #[arg(long, env = "ENABLE_TYK_DEFINITIONS", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_missing_value = "true")]
    pub enable_tyk_definitions: Option<bool>,

    /// Run a Tyk for each Gateway of a class whose OperatorContext has spec.managed. Needs --enable-tyk and the extension
    /// data-planes. Off: no right on Deployments is needed, and existing data planes stay as they are.
    #[arg(long, env = "ENABLE_TYK_MANAGED", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_tyk_managed: bool,

    /// Write SecurityPolicies to open-source gateways. Needs --enable-tyk. Off: no right on SecurityPolicies is needed, and new
    /// Pods of Tyk get no policies.
    #[arg(long, env = "ENABLE_TYK_POLICIES", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_tyk_policies: bool,

    /// Keep the API keys of TykSessions in Tyk, and create their Secrets. Needs --enable-tyk-policies. Off: no right to create
    /// Secrets is needed, and existing keys stay as they are.
    #[arg(long, env = "ENABLE_TYK_SESSIONS", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub enable_tyk_sessions: bool,

    /// GatewayClasses with this controllerName are served by Tyk.
    #[arg(long, env = "TYK_CONTROLLER_NAME", value_name = "NAME", default_value = tyk::CONTROLLER_NAME)]
    pub tyk_controller_name: String,

    /// Features of Gateway API on Tyk that are off by default: `all`, or names separated by commas.
    #[arg(
        long,
        env = "TYK_EXTENSIONS",
        value_name = "NAMES",
        default_value = "",
        hide_default_value = true
    )]
    pub tyk_extensions: tyk::installation::extension::Extensions,

    /// Which cluster this is, in the owner key of every API in Tyk. Left out: the uid of the namespace kube-system.
    #[arg(long, env = "TYK_CLUSTER_ID", value_name = "ID")]
    pub tyk_cluster_id: Option<String>,

    /// Registry that replaces docker.io in the default images of managed data planes.
    #[arg(long, env = "TYK_IMAGE_REGISTRY", value_name = "REGISTRY")]
    pub tyk_image_registry: Option<String>,

    /// Pull secrets of managed data planes, separated by commas. Each Gateway's namespace needs them.
    #[arg(
        long,
        env = "TYK_IMAGE_PULL_SECRETS",
        value_name = "NAMES",
        value_delimiter = ','
    )]
    pub tyk_image_pull_secrets: Vec<String>,

    /// The watched namespaces.
    #[command(flatten)]
    pub namespaces: WatchNamespaces,

    /// DNS domain of the cluster. In a Pod, the default is the domain that the kubelet gave it.
    #[arg(
        long,
        env = "CLUSTER_DOMAIN",
        value_name = "DOMAIN",
        default_value = "cluster.local"
    )]
    pub cluster_domain: String,

    /// Reconciles at once per controller; 4 times as many of routes on Tyk, which wait for Tyk together.
    #[arg(long, env = "CONCURRENCY", value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,

    /// Name of this installation: the label app.kubernetes.io/instance of everything it makes, and the name of its Lease.
    #[arg(long, env = "INSTANCE", value_name = "NAME", default_value = "routewright")]
    pub instance: String,

    /// Act only while holding a Lease, so that several replicas can run.
    #[arg(long, env = "LEADER_ELECT", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = true, default_missing_value = "true")]
    pub leader_elect: bool,

    /// Seconds that a follower waits after the last renewal of the Lease that it saw. Must be longer than the renew deadline.
    #[arg(
        long,
        env = "LEADER_ELECT_LEASE_DURATION",
        value_name = "SECONDS",
        default_value_t = 15
    )]
    pub leader_elect_lease_duration: u16,

    /// Seconds that the leader writes after sending a successful renewal; it then pauses until the next one. Must be longer
    /// than the retry period.
    #[arg(
        long,
        env = "LEADER_ELECT_RENEW_DEADLINE",
        value_name = "SECONDS",
        default_value_t = 10
    )]
    pub leader_elect_renew_deadline: u16,

    /// Seconds between two renewals of the Lease, and between two looks of a follower.
    #[arg(
        long,
        env = "LEADER_ELECT_RETRY_PERIOD",
        value_name = "SECONDS",
        default_value_t = 5
    )]
    pub leader_elect_retry_period: u16,

    /// Where metrics are served. `[::]:PORT` serves IPv4 and, where the machine has it, IPv6.
    #[arg(
        long,
        env = "METRICS_ADDR",
        value_name = "ADDRESS",
        default_value = "0.0.0.0:8080"
    )]
    pub metrics_addr: SocketAddr,

    /// Where /livez and /readyz are served. `[::]:PORT` serves IPv4 and, where the machine has it, IPv6.
    #[arg(
        long,
        env = "PROBE_ADDR",
        value_name = "ADDRESS",
        default_value = "0.0.0.0:8081"
    )]
    pub probe_addr: SocketAddr,

    /// Form of the log lines.
    #[arg(long, env = "LOG_FORMAT", value_name = "FORMAT", value_enum, default_value_t)]
    pub log_format: logging::Format,

    /// The log level: error, warn, info, debug, trace, or a filter such as info,kube_client=debug.
    #[arg(long, env = "LOG_LEVEL", value_name = "LEVEL", default_value = "info")]
    pub log_level: String,

    /// File with PEM certificates that are trusted besides the system's, for Garage's Admin API, Tyk and the trace
    /// collector.
    #[arg(long, env = "EXTRA_CA_FILE", value_name = "FILE")]
    pub extra_ca_file: Option<std::path::PathBuf>,

    /// DNS names that tenants may expose, separated by commas; each allows itself and every name below it. Empty: any.
    #[arg(
        long,
        env = "ALLOWED_HOSTNAME_SUFFIXES",
        value_delimiter = ',',
        value_name = "DOMAIN"
    )]
    pub allowed_hostname_suffixes: Vec<String>,

    /// Allow a bucket only the hostnames at or below the domains in its Namespace's labels
    /// `hostnames.routewright.dev/<domain>=true`.
    #[arg(long, env = "REQUIRE_HOSTNAME_LABELS", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub require_hostname_labels: bool,

    /// Allowed prefixes of the annotation keys on an Ingress, separated by commas. Empty: anything.
    #[arg(
        long,
        env = "ALLOWED_INGRESS_ANNOTATION_PREFIXES",
        value_delimiter = ',',
        value_name = "PREFIX"
    )]
    pub allowed_ingress_annotation_prefixes: Vec<String>,

    /// Allowed prefixes of the annotation keys on an HTTPRoute, separated by commas. Empty: anything.
    #[arg(
        long,
        env = "ALLOWED_HTTPROUTE_ANNOTATION_PREFIXES",
        value_delimiter = ',',
        value_name = "PREFIX"
    )]
    pub allowed_httproute_annotation_prefixes: Vec<String>,

    /// Allowed prefixes of the label keys on an Ingress or HTTPRoute, separated by commas. Empty: anything.
    #[arg(
        long,
        env = "ALLOWED_LABEL_PREFIXES",
        value_delimiter = ',',
        value_name = "PREFIX"
    )]
    pub allowed_label_prefixes: Vec<String>,

    /// Kinds that an ExtensionRef of a website may name, as Kind.group, separated by commas. Empty: none if another limit for
    /// tenants is set, and otherwise any.
    #[arg(
        long,
        env = "ALLOWED_FILTER_KINDS",
        value_delimiter = ',',
        value_name = "KIND"
    )]
    pub allowed_filter_kinds: Vec<String>,

    /// Let spec.emptyOnDelete of a GarageBucket take effect although a limit for tenants is set.
    #[arg(long, env = "ALLOW_EMPTY_ON_DELETE", value_name = "BOOL", action = ArgAction::Set, value_parser = parse_switch, num_args = 0..=1, default_value_t = false, default_missing_value = "true")]
    pub allow_empty_on_delete: bool,

    /// Name of this Pod; its identity in the election and in events.
    #[arg(long, env = "POD_NAME", hide = true)]
    pub pod_name: Option<String>,

    /// Namespace of this Pod; where the Lease lives.
    #[arg(long, env = "POD_NAMESPACE", default_value = "default", hide = true)]
    pub pod_namespace: String,
}

/// Limits the shutdown. Together with the last flush of traces, it must fit into the Pod's grace period.
const STOP_LIMIT: Duration = Duration::from_secs(26);

impl RunArgs {
    fn build_options(&self) -> Result<Options, Failure> {
        let namespaces = self.namespaces.named();
        if let Some(bad) = namespaces.iter().find(|n| !is_dns_label(n)) {
            return Err(Failure::usage(format!(
                "--watch-namespaces: {bad:?} is not the name of a namespace"
            )));
        }
        if !is_dns_label(&self.instance) {
            return Err(Failure::usage(format!(
                "--instance {:?}: must be at most 63 lower-case letters, digits and '-'",
                self.instance
            )));
        }
        if !self.cluster_domain.split('.').all(is_dns_label) {
            return Err(Failure::usage(format!(
                "--cluster-domain {:?}: is not a DNS domain such as cluster.local",
                self.cluster_domain
            )));
        }
        let tyk = self.build_tyk_options()?;
        if tyk.enabled && !namespaces.is_empty() {
            return Err(Failure::usage(
                "--watch-namespaces: not together with --enable-tyk: GatewayClasses live in no namespace, and routes of all \
                 namespaces share the hosts and paths of one Tyk. Leave it out, or run a second installation for Tyk",
            ));
        }
        Ok(Options {
            enable_ingress: self.enable_ingress,
            enable_gateway_api: self.enable_gateway_api,
            enable_garage_buckets: self.enable_garage_buckets,
            enable_garage_keys: self.enable_garage_keys,
            scope: if namespaces.is_empty() {
                Scope::All
            } else {
                Scope::Namespaces(namespaces)
            },
            cluster_domain: self.cluster_domain.clone(),
            concurrency: self.concurrency,
            instance: self.instance.clone(),
            pod: self.pod_name.clone(),
            extra_ca: self.read_extra_ca()?,
            guards: self.build_guards()?,
            tyk,
        })
    }

    fn build_lease_timing(&self) -> Result<LeaseTiming, Failure> {
        let (duration, deadline, period) = (
            self.leader_elect_lease_duration,
            self.leader_elect_renew_deadline,
            self.leader_elect_retry_period,
        );
        LeaseTiming::new(duration, deadline, period).map_err(|error| {
            Failure::usage(format!(
                "--leader-elect-lease-duration {duration}, --leader-elect-renew-deadline {deadline}, \
                 --leader-elect-retry-period {period}: {error}"
            ))
        })
    }

    fn build_tyk_options(&self) -> Result<controllers::Options, Failure> {
        // The same rule as in the CRD of GatewayClass.
        let name = &self.tyk_controller_name;
        let (domain, path) = name.split_once('/').unwrap_or((name, ""));
        let fits = |c: u8| c.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&c);
        if !domain.split('.').all(is_dns_label)
            || path.is_empty()
            || !path.bytes().all(fits)
            || name.len() > 253
        {
            return Err(Failure::usage(format!(
                "--tyk-controller-name {name:?}: must be a domain and a path, such as {}",
                tyk::CONTROLLER_NAME
            )));
        }
        let cluster = self
            .tyk_cluster_id
            .as_deref()
            .map(str::trim)
            .filter(|id| !id.is_empty());
        if let Some(id) = cluster
            && (id.len() > 253 || !id.bytes().all(|c| c.is_ascii_graphic()))
        {
            return Err(Failure::usage(format!(
                "--tyk-cluster-id {id:?}: must be at most 253 printable ASCII characters without blanks"
            )));
        }
        let has_ports = self
            .tyk_extensions
            .has(tyk::installation::extension::Extension::DataPlanes);
        if self.enable_tyk_managed && !(self.enable_tyk && has_ports) {
            return Err(Failure::usage(
                "--enable-tyk-managed: needs --enable-tyk, and `all` or `data-planes` in --tyk-extensions",
            ));
        }
        if self.enable_tyk_policies && !self.enable_tyk {
            return Err(Failure::usage("--enable-tyk-policies: needs --enable-tyk"));
        }
        if self.enable_tyk_sessions && !self.enable_tyk_policies {
            return Err(Failure::usage(
                "--enable-tyk-sessions: needs --enable-tyk-policies",
            ));
        }
        Ok(controllers::Options {
            sessions: self.enable_tyk_sessions,
            enabled: self.enable_tyk,
            definitions: self.enable_tyk_definitions.unwrap_or(self.enable_tyk),
            settings: tyk::Settings {
                controller_name: name.clone(),
                cluster_domain: self.cluster_domain.clone(),
                extensions: self.tyk_extensions,
                manages_data_planes: self.enable_tyk_managed,
                has_policies: self.enable_tyk_policies,
            },
            cluster: cluster.map(str::to_owned),
            vitals_interval: Some(controllers::vitals::INTERVAL),
            planes: PlaneDefaults {
                search_domain: find_cluster_domain().map(str::to_owned),
                dns_service: find_dns_service(),
                images: ImageSource::new(self.tyk_image_registry.as_deref(), &self.tyk_image_pull_secrets)
                    .map_err(Failure::usage)?,
            },
            record: Some(Key::new(
                &self.pod_namespace,
                tyk::contexts::record_name(&self.instance),
            )),
        })
    }

    fn build_guards(&self) -> Result<Guards, Failure> {
        let flag = |name: &str, read: Result<Vec<String>, String>| {
            read.map_err(|why| Failure::usage(format!("--{name}: {why}")))
        };
        Ok(Guards {
            hostname_suffixes: flag(
                "allowed-hostname-suffixes",
                guards::hostname_suffixes(&self.allowed_hostname_suffixes),
            )?,
            has_emptying_consent: self.allow_empty_on_delete,
            requires_hostname_labels: self.require_hostname_labels,
            ingress_annotation_prefixes: flag(
                "allowed-ingress-annotation-prefixes",
                guards::key_prefixes(&self.allowed_ingress_annotation_prefixes),
            )?,
            httproute_annotation_prefixes: flag(
                "allowed-httproute-annotation-prefixes",
                guards::key_prefixes(&self.allowed_httproute_annotation_prefixes),
            )?,
            label_prefixes: flag(
                "allowed-label-prefixes",
                guards::key_prefixes(&self.allowed_label_prefixes),
            )?,
            filter_kinds: flag(
                "allowed-filter-kinds",
                guards::filter_kinds(&self.allowed_filter_kinds),
            )?,
        })
    }

    fn read_extra_ca(&self) -> Result<Option<Vec<u8>>, Failure> {
        let Some(path) = &self.extra_ca_file else {
            return Ok(None);
        };
        let failed = |why: String| Failure::usage(format!("--extra-ca-file {}: {why}", path.display()));
        let pem = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
        match AdminHttp::new(Some(&pem)) {
            Ok(_) => Ok(Some(pem)),
            Err(error) => Err(failed(error.to_string())),
        }
    }
}

fn parse_switch(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" | "t" | "y" => Ok(true),
        "false" | "no" | "off" | "0" | "f" | "n" => Ok(false),
        _ => Err("must be one of true, false, yes, no, on, off, 1, 0".to_owned()),
    }
}

/// Runs until SIGTERM or SIGINT.
pub async fn run(args: RunArgs) -> Result<(), Failure> {
    let (options, timing) = (args.build_options()?, args.build_lease_timing()?);
    let signal = reconcile_kit::operator::stop_signal()
        .map_err(|error| Failure::other(format!("signals: {error}")))?;
    let traces = Traces::start(&environment, options.extra_ca.as_deref()).map_err(Failure::usage)?;
    let level = logging::start(args.log_format, &args.log_level, traces.as_ref())?;
    cluster_domain::log_contradiction(&options.cluster_domain);
    let config = connect::config().await?;
    let unusable =
        |error: kube::Error| Failure::usage(format!("no Kubernetes client: {}", connect::one_line(&error)));
    // Before anything starts: certificates of the configuration are read here.
    drop(Client::try_from(config.clone()).map_err(unusable)?);
    let busy = |error: ServeError| Failure::usage(error.to_string());
    let probes = Endpoint::open("--probe-addr", args.probe_addr)
        .await
        .map_err(busy)?;
    let scrapes = Endpoint::open("--metrics-addr", args.metrics_addr)
        .await
        .map_err(busy)?;
    let builder = match args.leader_elect {
        true => app::configure(&options).leader_election(&args.pod_namespace),
        false => app::configure(&options),
    };
    let operator = builder
        .lease_timing(timing)
        .connect(config.clone())
        .map_err(|error| Failure::usage(error.to_string()))?;
    let metrics = operator.context().metrics;
    crate::telemetry::export_process_metrics(&metrics, &args.pod_namespace, &options.instance);
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        api_server = %config.cluster_url,
        ingress = options.enable_ingress,
        gateway_api = options.enable_gateway_api,
        garage_buckets = options.enable_garage_buckets,
        garage_keys = options.enable_garage_keys,
        tyk = options.tyk.enabled,
        tyk_definitions = options.tyk.definitions,
        traces = traces.as_ref().map(|traces| traces.endpoint.as_str()),
        probes = %probes.address,
        metrics = %scrapes.address,
        "routewright starts"
    );
    let stop = CancellationToken::new();
    let operator = app::register(operator, &options, Overrides::default())
        .map_err(|error| Failure::usage(error.message))?;
    let own_routes = logging::router(level).merge(cluster_domain::router());
    let probe_routes = operator.probe_router().merge(own_routes);
    let metric_routes = operator.metrics_router();
    let operator = operator
        .start()
        .map_err(|error| Failure::usage(error.to_string()))?;
    let _servers = (
        probes.serve(probe_routes, stop.clone()),
        scrapes.serve(metric_routes, stop.clone()),
    );
    let name = signal.await;
    tracing::info!(signal = name, "stopping: finishing what runs");
    if tokio::time::timeout(STOP_LIMIT, operator.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("stopped before everything was finished");
    }
    stop.cancel();
    if let Some(traces) = traces {
        traces.flush().await;
    }
    tracing::info!("stopped");
    Ok(())
}
