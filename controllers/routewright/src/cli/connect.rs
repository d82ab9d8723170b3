//! Finds the API server: from `--kubeconfig`, else `KUBECONFIG`, else `~/.kube/config`, else the Pod's environment. An
//! error is one line that names the file.

use std::{fmt, path::PathBuf, time::Duration};

use clap::Args;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use reconcile_kit::dns::is_dns_label;

use super::{failure::Failure, plugin::program_name, proxy};

const HEADING: &str = "Cluster";
const REQUEST_LIMIT: Duration = Duration::from_secs(20);
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
const PROXY_LIMIT: Duration = Duration::from_secs(3);
/// The client reuses a connection that was idle for up to this time. Its read timeout counts that time too.
const IDLE_LIMIT: Duration = Duration::from_secs(90);

/// The flags that choose a cluster, as in kubectl.
#[derive(Args, Clone, Debug, Default)]
pub struct KubeconfigFlags {
    /// The kubeconfig file. Default: KUBECONFIG, else ~/.kube/config.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub kubeconfig: Option<PathBuf>,

    /// The context of the kubeconfig. Default: its current context.
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub context: Option<String>,
}

/// The flags of a command that reads a cluster.
#[derive(Args, Clone, Debug, Default)]
pub struct KubeFlags {
    /// The namespace of the objects.
    #[arg(short, long, value_name = "NAME", value_parser = parse_namespace, help_heading = HEADING)]
    pub namespace: Option<String>,

    /// The cluster.
    #[command(flatten)]
    pub cluster: KubeconfigFlags,

    /// The time limit of one request to the API server, such as 5s. Default: 20s.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, help_heading = HEADING)]
    pub request_timeout: Option<Duration>,
}

fn parse_namespace(text: &str) -> Result<String, &'static str> {
    is_dns_label(text)
        .then(|| text.to_owned())
        .ok_or("a namespace has only lower-case letters, digits and '-'")
}

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let duration = text.parse().map(Duration::from_secs).ok();
    let duration = duration.or_else(|| text.parse::<jiff::SignedDuration>().ok()?.try_into().ok());
    duration
        .filter(|duration| duration.as_secs() > 0)
        .ok_or("use at least one second, such as 5s or 1m")
}

/// A client for reading, with the names by which the user knows the cluster.
pub struct Session {
    /// The client. It does not retry.
    pub client: Client,
    /// The namespace of the context.
    pub default_namespace: String,
    /// The time limit of one request.
    pub timeout: Duration,
    /// The time limit of a request to a Pod, which a NetworkPolicy can drop without an answer.
    pub proxy_timeout: Duration,
    /// The name under which the user started this program.
    program: &'static str,
    name: String,
    flags: KubeconfigFlags,
}

impl Session {
    /// Reads the kubeconfig. Sends no request.
    pub async fn open(flags: &KubeFlags) -> Result<Self, Failure> {
        let (mut config, name) = load(&flags.cluster).await?;
        config.connect_timeout = Some(CONNECT_LIMIT);
        config.default_retry = false;
        let timeout = flags.request_timeout.unwrap_or(REQUEST_LIMIT);
        config.read_timeout = Some(IDLE_LIMIT.saturating_add(timeout));
        Ok(Self {
            default_namespace: config.default_namespace.clone(),
            client: Client::try_from(config)
                .map_err(|error| Failure::usage(format!("context {name}: {}", one_line(&error))))?,
            timeout,
            proxy_timeout: PROXY_LIMIT,
            program: program_name(),
            name,
            flags: flags.cluster.clone(),
        })
    }

    /// Returns the context and the address of the API server.
    pub fn describe(&self) -> String {
        self.name.clone()
    }

    /// Makes a suggested `kubectl` or `routewright` command act on this cluster, not on the current context.
    pub fn adapt_command(&self, command: &str) -> String {
        let (program, rest) = match command.split_once(' ') {
            Some(("kubectl", rest)) => ("kubectl", rest),
            Some(("routewright", rest)) => (self.program, rest),
            _ => return command.to_owned(),
        };
        let file = self
            .flags
            .kubeconfig
            .iter()
            .map(|file| format!(" --kubeconfig {}", quote(&file.to_string_lossy())));
        let context = self
            .flags
            .context
            .iter()
            .map(|context| format!(" --context {}", quote(context)));
        format!("{program}{} {rest}", file.chain(context).collect::<String>())
    }
}

impl fmt::Display for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster {}", self.name)
    }
}

/// Quotes a word for a POSIX shell, if it needs that.
fn quote(word: &str) -> String {
    match word
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_./:@".contains(c))
    {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// The configuration of the operator's client.
pub async fn config() -> Result<Config, Failure> {
    Ok(find_config(&KubeconfigFlags::default()).await?.0)
}

/// Returns the configuration of a command's client, and the cluster as `context (address)`. The client gives up a silent
/// connection, so it does not suit a watch.
pub async fn load(flags: &KubeconfigFlags) -> Result<(Config, String), Failure> {
    let (mut config, name) = find_config(flags).await?;
    config.read_timeout = Some(IDLE_LIMIT + REQUEST_LIMIT);
    Ok((config, name))
}

/// Returns the configuration of a client, and the cluster as `context (address)`.
///
/// A source that is given must be valid: falling back to the Pod's account would act on a cluster that the user did not
/// choose.
async fn find_config(flags: &KubeconfigFlags) -> Result<(Config, String), Failure> {
    let describe = |config: Config, context: &str| {
        let name = format!(
            "{context} ({})",
            config.cluster_url.to_string().trim_end_matches('/')
        );
        (config, name)
    };
    let set = std::env::var_os("KUBECONFIG").filter(|v| !v.is_empty());
    let home = std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".kube/config"));
    let (named, read) = match (&flags.kubeconfig, set, home.filter(|file| file.exists())) {
        (Some(file), _, _) => (
            format!("--kubeconfig {}", file.display()),
            Kubeconfig::read_from(file).map(Some),
        ),
        (None, Some(value), _) => (
            format!("KUBECONFIG {}", PathBuf::from(value).display()),
            Kubeconfig::from_env(),
        ),
        (None, None, Some(file)) => (file.display().to_string(), Kubeconfig::read_from(&file).map(Some)),
        (None, None, None)
            if flags.context.is_none() && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() =>
        {
            let config = Config::incluster()
                .map_err(|error| Failure::usage(format!("the account of this Pod: {}", one_line(&error))))?;
            return Ok(describe(proxy::apply(config)?, "in-cluster"));
        }
        (None, None, None) => {
            return Err(Failure::usage(
                "no cluster: KUBECONFIG is not set, there is no ~/.kube/config, and this is no Pod",
            ));
        }
    };
    let failed = |why: String| Failure::usage(format!("{named}: {why}"));
    let kubeconfig = read
        .map_err(|error| match &error {
            KubeconfigError::ReadConfig(why, file) if named.ends_with(&format!(" {}", file.display())) => {
                failed(why.to_string())
            }
            _ => failed(one_line(&error)),
        })?
        .ok_or_else(|| failed("names no file".to_owned()))?;
    let context = flags.context.clone().or(kubeconfig.current_context.clone());
    let known: Vec<&str> = kubeconfig
        .contexts
        .iter()
        .map(|context| context.name.as_str())
        .collect();
    if let Some(name) = context.as_deref().filter(|name| !known.contains(name)) {
        return Err(failed(format!(
            "no context is named {name:?}; it has [{}]",
            known.join(", ")
        )));
    }
    let options = KubeConfigOptions {
        context: context.clone(),
        ..KubeConfigOptions::default()
    };
    let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
    Ok(describe(
        proxy::apply(config.map_err(|error| failed(one_line(&error)))?)?,
        &context.unwrap_or_default(),
    ))
}

/// An error and its causes in one line, without the excerpts that parsers draw.
pub fn one_line(error: &dyn std::error::Error) -> String {
    let first = |text: String| text.lines().next().unwrap_or_default().trim_end().to_owned();
    let mut text = first(error.to_string());
    let mut cause = error.source();
    while let Some(inner) = cause {
        let more = first(inner.to_string());
        if !text.contains(&more) {
            text.push_str(": ");
            text.push_str(&more);
        }
        cause = inner.source();
    }
    // Paths come quoted twice.
    text.replace("'\"", "").replace("\"'", "")
}
