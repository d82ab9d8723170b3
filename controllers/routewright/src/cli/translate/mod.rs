//! `routewright translate`: what Tyk would serve for these manifests, and why not more. Reads, asks the
//! code that the controllers run, and prints. The decisions are in `tyk` and `exposure`.

mod access;
pub mod answer;
mod buckets;
pub(super) mod cluster;
mod encoding;
mod gateway_apis;
pub mod input;
mod managed;
mod objects;
mod rules;
mod schema;
mod status;
mod table;

use std::{io::Write, path::PathBuf};

use clap::{Args, ValueEnum};

use self::{
    answer::Answer,
    input::{Found, Source},
    schema::Findings,
};
use super::{
    connect::{KubeFlags, Session},
    failure::Failure,
    output::print_note,
    snapshot::evaluate,
};
use routewright_tyk::{CONTROLLER_NAME, Settings, installation::extension::Extensions};

/// Arguments of `routewright translate`.
#[derive(Clone, Debug, Args)]
#[command(after_help = AFTER_HELP, group = clap::ArgGroup::new("input").required(true).multiple(true).args(["filename", "from_cluster"]))]
pub struct TranslateArgs {
    /// File, folder (every .yaml, .yml and .json below it) or - for standard input. May be repeated.
    #[arg(short, long = "filename", value_name = "PATH")]
    pub filename: Vec<PathBuf>,

    /// Read the objects from the cluster. Files replace the objects of the same name, which previews a change.
    #[arg(long)]
    pub from_cluster: bool,

    /// How to print the answer.
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,

    /// GatewayClasses with another controllerName are left alone.
    #[arg(long, env = "TYK_CONTROLLER_NAME", value_name = "NAME", default_value = CONTROLLER_NAME)]
    pub tyk_controller_name: String,

    /// The extensions that the operator runs with (its --tyk-extensions): `all`, or names separated by commas.
    #[arg(
        long,
        alias = "tyk-extensions",
        env = "TYK_EXTENSIONS",
        value_name = "NAMES",
        default_value = "",
        hide_default_value = true
    )]
    pub extensions: Extensions,

    /// DNS domain of the cluster.
    #[arg(
        long,
        env = "CLUSTER_DOMAIN",
        value_name = "DOMAIN",
        default_value = "cluster.local"
    )]
    pub cluster_domain: String,

    /// With --from-cluster: the cluster, and the namespace of the routes and buckets.
    #[command(flatten)]
    pub kube: KubeFlags,
}

/// How the answer is printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// One YAML document: apis, generated, statuses, events, missing.
    #[default]
    Yaml,
    /// The same as JSON.
    Json,
    /// Tables for people; without the documents.
    Table,
}

const AFTER_HELP: &str = "\
Prints the Tyk OAS documents of every HTTPRoute, and the status and events that GatewayClasses, Gateways, listeners, \
HTTPRoutes, TykOasApiDefinitions and GarageBuckets would get. Takes several documents per file, `kind: List` and what \
`kubectl get -o yaml` prints. GarageBuckets are exposed as the operator would, and their HTTPRoutes are translated too.

What the input lacks (a GatewayClass, a Gateway, an OperatorContext, a Secret, a Service) is named with what to add. A \
Namespace that is not in the input has the label kubernetes.io/metadata.name alone.

A managed class is judged as the chart installs it, with a ready data plane for each Gateway.

With --from-cluster, settings that you leave at their defaults are taken from the installed operator.

Exit codes:
  0  nothing was rejected; an unresolved backend or an invalid listener is only reported
  1  a route, a rule or a bucket was rejected, or not judged for what the input lacks; or a misspelt field has no effect
  2  the input could not be read, holds no object, or holds one that the API server would refuse; or wrong usage
  3  with --from-cluster: the API server cannot be reached, or you may not read an object that the answer needs";

/// Runs the command. The exit code is that of the failure, or 0 or 1.
pub async fn run(args: &TranslateArgs) -> Result<u8, Failure> {
    let sources = input::read(&args.filename).map_err(build_input_failure)?;
    let settings = Settings {
        controller_name: args.tyk_controller_name.clone(),
        cluster_domain: args.cluster_domain.trim_matches('.').to_owned(),
        extensions: args.extensions,
        manages_data_planes: false,
        has_policies: true,
    };
    let answer = match (args.from_cluster, &args.kube) {
        (true, kube) => answer_for_cluster(kube, &sources, settings).await?,
        (false, kube)
            if kube.namespace.is_some()
                || kube.cluster.context.is_some()
                || kube.cluster.kubeconfig.is_some() =>
        {
            return Err(Failure::usage(
                "--namespace, --context and --kubeconfig need --from-cluster",
            ));
        }
        (false, _) => check_and_answer(&sources, &settings).map_err(build_input_failure)?,
    };
    let text = render(&answer, args.output)?;
    // A closed pipe is the reader's decision.
    let _ = std::io::stdout().lock().write_all(text.as_bytes());
    let mut errors = std::io::stderr().lock();
    for line in answer.notes.iter().chain(&answer.missing) {
        let _ = writeln!(errors, "{}", line.replace(char::is_control, " "));
    }
    Ok(u8::from(answer.rejected))
}

async fn answer_for_cluster(
    kube: &KubeFlags,
    sources: &[Source],
    given: Settings,
) -> Result<Answer, Failure> {
    let (mut manifests, findings) = parse_and_check(sources);
    if !findings.faults.is_empty() {
        return Err(build_input_failure(findings.faults));
    }
    if let Some(namespace) = &kube.namespace {
        cluster::fill_namespace(&mut manifests, namespace);
    }
    let session = Session::open(kube).await?;
    let namespace = kube.namespace.as_deref().unwrap_or_default();
    let input = evaluate(&session, |snapshot| {
        cluster::gather_input(snapshot, namespace, &manifests)
    })
    .await?;
    // An answer from a part of the objects would report faults that do not exist.
    if let Some(why) = input.unseen.first() {
        return Err(Failure::no_access(format!(
            "cannot translate {session}: {why}; `why` works with fewer permissions"
        )));
    }
    if !namespace.is_empty() {
        print_note(&format!(
            "only the routes of namespace {namespace} are read: conflicts with other routes do not show"
        ));
    }
    // Without an operator's Deployment to read, filters count as they do for files.
    let settings = match input.settings {
        Some(installed) => managed::complete_settings(&given, installed),
        None => given,
    };
    add_findings(answer::answer(input.objects, &settings), findings).map_err(build_input_failure)
}

fn parse_all(sources: &[Source]) -> (Vec<Found>, Vec<String>) {
    let (found, errors): (Vec<_>, Vec<_>) = sources.iter().map(input::objects).unzip();
    (found.into_iter().flatten().collect(), errors.concat())
}

/// Returns the objects that the API server would take, and what is wrong with the input.
fn parse_and_check(sources: &[Source]) -> (Vec<Found>, Findings) {
    let (mut found, faults) = parse_all(sources);
    let mut findings = Findings {
        faults,
        ..Findings::default()
    };
    found.retain(|object| findings.examine(object));
    (found, findings)
}

/// The command's answer for texts, or every place that could not be read or that the API server would refuse.
pub fn check_and_answer(sources: &[Source], settings: &Settings) -> Result<Answer, Vec<String>> {
    let (mut found, mut findings) = parse_and_check(sources);
    let settings = managed::assume_chart(&mut found, settings, &mut findings.ignored);
    answer_for_objects(found, findings, &settings)
}

/// The operator's answer for texts, whatever the API server would say of them, or every place that could not be read.
pub fn answer_for(sources: &[Source], settings: &Settings) -> Result<Answer, Vec<String>> {
    let (found, faults) = parse_all(sources);
    answer_for_objects(
        found,
        Findings {
            faults,
            ..Findings::default()
        },
        settings,
    )
}

fn answer_for_objects(
    found: Vec<Found>,
    findings: Findings,
    settings: &Settings,
) -> Result<Answer, Vec<String>> {
    if found.is_empty() && findings.faults.is_empty() {
        // A wrong folder must not look like a success.
        return Err(vec!["the input holds no Kubernetes object".to_owned()]);
    }
    add_findings(answer::answer(found, settings), findings)
}

fn add_findings(answer: Result<Answer, Vec<String>>, findings: Findings) -> Result<Answer, Vec<String>> {
    match answer {
        Ok(mut answer) if findings.faults.is_empty() => {
            answer.notes.extend(findings.ignored);
            answer.rejected |= findings.has_misspelling;
            Ok(answer)
        }
        // A misspelt field is often the cause of a missing one.
        failed => Err([
            findings.faults,
            failed.err().unwrap_or_default(),
            findings.ignored,
        ]
        .concat()),
    }
}

/// The answer as text.
pub fn render(answer: &Answer, output: Output) -> Result<String, Failure> {
    let failed = |error: String| Failure::other(format!("translate: {error}"));
    match output {
        Output::Table => Ok(table::render(answer)),
        Output::Json => serde_json::to_string_pretty(answer)
            .map(|text| text + "\n")
            .map_err(|error| failed(error.to_string())),
        Output::Yaml => {
            // Through a JSON value: keys are sorted, and the text depends on the content alone.
            let value = serde_json::to_value(answer).map_err(|error| failed(error.to_string()))?;
            serde_saphyr::to_string(&value).map_err(|error| failed(error.to_string()))
        }
    }
}

fn build_input_failure(errors: Vec<String>) -> Failure {
    let lines: Vec<String> = errors
        .iter()
        .map(|error| error.replace(char::is_control, " "))
        .collect();
    Failure::usage(lines.join("\n"))
}
