//! `routewright why`: reads an object and prints its diagnosis. The judgement lives in `diagnosis`.

use clap::Args;
use routewright_tyk::objects::Key;

use super::{
    connect::{KubeFlags, Session},
    diagnosis::{diagnose, link::Health},
    failure::Failure,
    output::{OutputFlags, print},
    snapshot::{Gap, ObjectKind, evaluate, is_object_name, kinds},
};

/// Arguments of `why`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct WhyArgs {
    /// The object, such as httproute/shop or bucket/docs. `KIND NAME` works too.
    #[arg(value_name = "KIND/NAME", required = true, num_args = 1..=2)]
    pub object: Vec<String>,

    /// Ask only the API server: send no request to the object's URL or to Tyk.
    #[arg(long)]
    pub no_probe: bool,

    /// The format.
    #[command(flatten)]
    pub output: OutputFlags,

    /// The cluster.
    #[command(flatten)]
    pub kube: KubeFlags,
}

const AFTER_HELP: &str = "\
Kinds: GarageBucket (bucket, gb), GarageCluster (gc), HTTPRoute (route), Gateway (gtw), GatewayClass (class), ListenerSet, \
OperatorContext, TykOasApiDefinition. Without --namespace, the object is in the namespace of the context.

Marks: ✓ holds, ✗ broken, ! warning, ? not checked

Exit codes:
  0  no link is broken
  1  a link is broken
  2  wrong usage, or a kubeconfig that cannot be used
  3  the API server cannot be reached, or you may not read the object
  4  the object does not exist";

/// Runs the command and returns its exit code.
pub async fn run(args: &WhyArgs) -> Result<u8, Failure> {
    let (kind, name) = parse_object(&args.object.join("/"))?;
    let session = Session::open(&args.kube).await?;
    let namespace = args.kube.namespace.as_ref().unwrap_or(&session.default_namespace);
    let key = Key::new(
        if kind.is_namespaced {
            namespace.as_str()
        } else {
            ""
        },
        name,
    );
    let found = evaluate(&session, |snapshot| {
        Ok::<_, Gap>(diagnose(snapshot, snapshot.get(kind, &key)?, !args.no_probe))
    })
    .await?;
    let subject = format!("{} {key}", kind.name);
    let mut diagnosis = found.map_err(|gap| match gap {
        Gap::NotFound => {
            let hint = if kind.is_namespaced {
                "the name, --namespace"
            } else {
                "the name"
            };
            Failure::not_found(format!(
                "{subject} does not exist in {session}; check {hint} and --context"
            ))
        }
        Gap::NotServed => Failure::not_found(format!(
            "{subject} does not exist: {session} has no CRD {}",
            kind.crd_name()
        )),
        gap => Failure::no_access(format!("cannot read {subject}: {gap}")),
    })?;
    diagnosis.adapt_commands(|command| session.adapt_command(command));
    print(&args.output.format(&diagnosis, |diagnosis| diagnosis.render())?);
    Ok(u8::from(diagnosis.state == Health::Broken))
}

fn parse_object(text: &str) -> Result<(ObjectKind, String), Failure> {
    let Some((word, name)) = text.split_once('/') else {
        return Err(Failure::usage(format!(
            "{text:?} is not KIND/NAME, such as httproute/shop or bucket/docs"
        )));
    };
    let kind = kinds::find_diagnosed(word).ok_or_else(|| {
        let known: Vec<_> = kinds::DIAGNOSED
            .iter()
            .map(|(kind, _)| kind.name.to_lowercase())
            .collect();
        Failure::usage(format!("unknown kind {word:?}; use one of {}", known.join(", ")))
    })?;
    match is_object_name(name) {
        true => Ok((kind, name.to_owned())),
        false => Err(Failure::usage(format!(
            "{name:?} is not the name of an object; give a namespace with --namespace"
        ))),
    }
}
