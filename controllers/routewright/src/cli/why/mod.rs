//! `routewright why`: finds an object by its name or its URL, and prints its diagnosis. The judgement lives in `diagnosis`.

mod search;
mod target;

use clap::Args;
use routewright_tyk::objects::Key;

pub(super) use self::target::list_kinds;
use self::{
    search::{find_named, find_object},
    target::Target,
};
use super::{
    connect::{KubeFlags, Session},
    diagnosis::{Diagnosis, NoDestination, Request, diagnose, diagnose_request, link::Health},
    failure::Failure,
    output::{OutputFlags, print},
    snapshot::{Snapshot, evaluate},
    status::summary::choose_namespace,
};

/// Arguments of `why`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct WhyArgs {
    /// A URL, a hostname, NAMESPACE/NAME, KIND/NAME or KIND/NAMESPACE/NAME. `KIND NAME` works too.
    #[arg(value_name = "TARGET", required = true, num_args = 1..=2)]
    pub object: Vec<String>,

    /// Print every link, and not only the cause of a fault.
    #[arg(short, long)]
    pub verbose: bool,

    /// Ask only the API server: send no request to the object's URL or to Tyk.
    #[arg(long)]
    pub no_probe: bool,

    /// Exit with 3 also if this machine cannot make a request: it does not trust the issuer, has no client certificate, or does
    /// not reach the address.
    #[arg(long, conflicts_with = "no_probe")]
    pub strict: bool,

    /// The format.
    #[command(flatten)]
    pub output: OutputFlags,

    /// The cluster.
    #[command(flatten)]
    pub kube: KubeFlags,
}

const AFTER_HELP: &str = "\
Kinds: GarageBucket (bucket, gb), GarageKey (key, gk), GarageCluster (gc), Ingress (ing), HTTPRoute (route), GRPCRoute \
(grpc), BackendTLSPolicy, Gateway (gtw), GatewayClass (class), ListenerSet, OperatorContext, TykOasApiDefinition, \
SecurityPolicy (policy), TykSession (session), AuthenticationFilter (filter), LimitFilter (limit). Without --namespace, KIND/NAME is in the namespace of \
the context, and a URL is searched in all namespaces.

Marks: ✓ holds, ✗ broken, ! warning, ? not checked

Exit codes:
  0  no link is broken, and no request failed that this machine can make
  1  a link is broken
  2  wrong usage, or a kubeconfig that cannot be used
  3  the API server cannot be reached, you may not read the object, or a request failed without a broken link
  4  the object does not exist, or no object has the host";

/// Runs the command and returns its exit code.
pub async fn run(args: &WhyArgs) -> Result<u8, Failure> {
    let target = Target::parse(&args.object.join("/"))?;
    let session = Session::open(&args.kube).await?;
    let mut diagnosis = evaluate(&session, |snapshot| {
        diagnose_target(snapshot, &target, args, &session)
    })
    .await??;
    diagnosis.adapt_commands(|command| session.adapt_command(command));
    print(
        &args
            .output
            .format(&diagnosis, |diagnosis| diagnosis.render(args.verbose))?,
    );
    Ok(choose_exit_code(&diagnosis, args.strict))
}

/// A request can fail on the way from this machine while every link holds, so such a failure is neither 0 nor 1.
fn choose_exit_code(diagnosis: &Diagnosis, is_strict: bool) -> u8 {
    let mut failed = diagnosis.links.iter().filter(|link| link.is_failed_request);
    match diagnosis.state {
        Health::Broken => 1,
        _ if failed.any(|link| is_strict || !link.is_beyond_this_machine) => 3,
        _ => 0,
    }
}

fn diagnose_target(
    snapshot: &Snapshot,
    target: &Target,
    args: &WhyArgs,
    session: &Session,
) -> Result<Diagnosis, Failure> {
    let (cluster, flag) = (session.to_string(), args.kube.namespace.as_deref());
    let object = match target {
        Target::Object {
            kind,
            namespace,
            name,
        } => {
            let namespace = namespace
                .as_deref()
                .or(flag)
                .unwrap_or(&session.default_namespace);
            let key = Key::new(if kind.is_namespaced { namespace } else { "" }, name);
            find_object(snapshot, *kind, &key, &cluster)?
        }
        Target::Named(key) => find_named(snapshot, key, &cluster)?,
        Target::Request(request) => {
            let namespace = choose_namespace(snapshot, flag, &session.default_namespace);
            let found = diagnose_request(snapshot, request, namespace, !args.no_probe);
            return found.map_err(|why| explain_no_destination(why, request, namespace, &cluster));
        }
    };
    Ok(diagnose(snapshot, object, !args.no_probe))
}

fn explain_no_destination(why: NoDestination, request: &Request, namespace: &str, cluster: &str) -> Failure {
    let scope = match namespace {
        "" => cluster.to_owned(),
        _ => format!("namespace {namespace} of {cluster}"),
    };
    match why {
        NoDestination::Unreadable(gap) => Failure::no_access(format!(
            "cannot search {scope}: {gap}; choose a namespace with --namespace"
        )),
        NoDestination::UnknownHost(near) => {
            let hint = near.map(|host| format!("; did you mean {}?", host.escape_debug()));
            Failure::not_found(format!(
                "no HTTPRoute, GRPCRoute, Ingress or GarageBucket in {scope} has the host of {request}{}",
                hint.unwrap_or_default()
            ))
        }
    }
}
