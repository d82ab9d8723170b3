//! Hostnames that the children of several namespaces want on one Gateway or IngressClass.
//!
//! Lenient: the past decides who came first, and whether both were served before one could know of the other.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    exposure::{Kind, Wanted},
    sites,
    snapshot::{Flags, GATEWAY, NETWORKING, Object, World, at, list, text, texts},
};

/// Stands for the class of an Ingress that names none, while no default is known.
const ANY_CLASS: &str = "any class";

/// Pairs of a hostname and a parent or class.
type Places = BTreeSet<(String, String)>;

fn combine(hostnames: &[String], entrances: &[String]) -> Places {
    let pairs = hostnames.iter().flat_map(|host| {
        entrances
            .iter()
            .map(move |entrance| (host.clone(), entrance.clone()))
    });
    pairs.collect()
}

fn name_parents(parents: &[Value], namespace: &str) -> Vec<String> {
    let fields = [
        ("/group", GATEWAY),
        ("/kind", "Gateway"),
        ("/namespace", namespace),
        ("/name", ""),
    ];
    let name = |parent| {
        fields
            .map(|(field, default)| at(parent, field).as_str().unwrap_or(default))
            .join(" ")
    };
    parents.iter().map(name).collect()
}

fn list_served(kind: Kind, child: Object<'_>) -> Places {
    if kind == Kind::HttpRoute {
        return combine(
            &texts(child.spec(), "/hostnames"),
            &name_parents(list(child.spec(), "/parentRefs"), child.namespace()),
        );
    }
    let hosts = list(child.spec(), "/rules")
        .iter()
        .filter_map(|rule| text(rule, "/host"));
    let class = text(child.spec(), "/ingressClassName").or(child.annotation("kubernetes.io/ingress.class"));
    let classes: Vec<String> = class.into_iter().chain([ANY_CLASS]).map(str::to_owned).collect();
    combine(&hosts.map(str::to_owned).collect::<Vec<_>>(), &classes)
}

fn list_wanted(world: &World<'_>, flags: &Flags, wanted: &Wanted<'_>) -> Places {
    let (bucket, settings) = (wanted.bucket, wanted.settings);
    if wanted.kind == Kind::HttpRoute {
        let parents = ["/parentRefs", "/httpsRedirect/parentRefs"]
            .map(|field| name_parents(list(settings, field), bucket.namespace()));
        return combine(
            &[wanted.hostnames.clone(), sites::list_redirect_hostnames(bucket)].concat(),
            &parents.concat(),
        );
    }
    let classes = world.all(NETWORKING, "IngressClass").into_iter();
    let defaults: Vec<_> = classes
        .filter(|class| class.annotation("ingressclass.kubernetes.io/is-default-class") == Some("true"))
        .collect();
    let default = match defaults.as_slice() {
        [only] if flags.namespaces.is_none() => only.name(),
        _ => ANY_CLASS,
    };
    let named =
        text(settings, "/ingressClassName").or(text(settings, "/annotations/kubernetes.io~1ingress.class"));
    combine(&wanted.hostnames, &[named.unwrap_or(default).to_owned()])
}

/// The wanted hostnames of a bucket that another namespace serves.
#[derive(Debug, Default)]
pub(crate) struct Rivalry {
    /// The bucket's namespace does not serve them there.
    pub(crate) taken: Vec<String>,
    /// Both namespaces serve them.
    pub(crate) shared: Vec<String>,
}

pub(crate) fn find_rivalry(world: &World<'_>, flags: &Flags, wanted: &Wanted<'_>) -> Rivalry {
    let (mut own, mut others) = (Places::new(), Places::new());
    for child in world.all(wanted.kind.group(), wanted.kind.name()) {
        let is_generated =
            text(child.0, "/metadata/labels/app.kubernetes.io~1managed-by") == Some("routewright");
        if is_generated && flags.watches(child.namespace()) {
            let side = if child.namespace() == wanted.bucket.namespace() {
                &mut own
            } else {
                &mut others
            };
            side.extend(list_served(wanted.kind, child));
        }
    }
    let mut rivalry = Rivalry::default();
    for place in list_wanted(world, flags, wanted).intersection(&others) {
        let hostnames = if own.contains(place) {
            &mut rivalry.shared
        } else {
            &mut rivalry.taken
        };
        hostnames.push(place.0.clone());
    }
    rivalry
}
