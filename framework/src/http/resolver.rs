//! Keeps the search domains that a Pod inherits from its node away from names with a dot. The system does each lookup.
//!
//! A Pod tries every search domain before a name with fewer than five dots. A wildcard record in the node's domain therefore
//! answers for `api.example.com` and for `web.shop.svc.cluster.local`, and its host gets the credential. A lower `ndots` would
//! send `web.shop.svc` to the outer DNS server first, and would still let a missing Service fall through to the wildcard.

use std::{
    collections::BTreeSet,
    fs, io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, LazyLock},
};

use reqwest::dns::{Addrs, Name, Resolve, Resolving};

/// Looks a name with a dot up in the cluster's search domains, and then as it is written.
#[derive(Debug)]
pub(super) struct PodResolver {
    /// `NAMESPACE.svc.DOMAIN`, `svc.DOMAIN` and `DOMAIN`.
    cluster_domains: [String; 3],
    /// The words of `/etc/hosts`, in lower case. The system ignores that file for a name that ends in a dot.
    listed_hosts: BTreeSet<String>,
}

impl PodResolver {
    /// Returns `None` outside a Pod, and in a Pod that has only the cluster's search domains.
    pub(super) fn of_this_process() -> Option<Arc<Self>> {
        static FOUND: LazyLock<Option<Arc<PodResolver>>> = LazyLock::new(|| {
            let resolv_conf = fs::read_to_string("/etc/resolv.conf").ok()?;
            let hosts = fs::read_to_string("/etc/hosts").unwrap_or_default();
            PodResolver::parse(&resolv_conf, &hosts).map(Arc::new)
        });
        FOUND.clone()
    }

    fn parse(resolv_conf: &str, hosts: &str) -> Option<Self> {
        let domains = list_search_domains(resolv_conf);
        let &[namespace, services, cluster, _, ..] = domains.as_slice() else {
            return None;
        };
        let entries = hosts.lines().filter_map(|line| line.split('#').next());
        (services.strip_prefix("svc.") == Some(cluster)).then(|| Self {
            cluster_domains: [namespace, services, cluster].map(str::to_owned),
            listed_hosts: (entries
                .flat_map(str::split_whitespace)
                .map(str::to_ascii_lowercase))
            .collect(),
        })
    }

    /// Lists the names to try in order. The system searches no domain for a name that ends in a dot.
    fn list_candidates(&self, name: &str) -> Vec<String> {
        let is_final =
            name.ends_with('.') || name.parse::<IpAddr>().is_ok() || self.listed_hosts.contains(name);
        if is_final || !name.contains('.') {
            return vec![name.to_owned()];
        }
        let in_cluster = self
            .cluster_domains
            .iter()
            .map(|domain| format!("{name}.{domain}."));
        in_cluster.chain([format!("{name}.")]).collect()
    }
}

fn list_search_domains(resolv_conf: &str) -> Vec<&str> {
    let search = resolv_conf
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("search"));
    let domains = search
        .unwrap_or_default()
        .split_whitespace()
        .map(|domain| domain.trim_end_matches('.'));
    domains.filter(|domain| !domain.is_empty()).collect()
}

/// Returns the cluster's DNS domain, from the search domains that the kubelet gave this Pod. `None` outside a Pod, and in a Pod
/// that does not use the cluster's DNS.
pub fn find_cluster_domain() -> Option<&'static str> {
    static FOUND: LazyLock<Option<String>> =
        LazyLock::new(|| parse_cluster_domain(&fs::read_to_string("/etc/resolv.conf").ok()?));
    FOUND.as_deref()
}

fn parse_cluster_domain(resolv_conf: &str) -> Option<String> {
    let &[namespace, services, cluster, ..] = list_search_domains(resolv_conf).as_slice() else {
        return None;
    };
    let is_of_kubelet = namespace.split_once('.')?.1 == services && services.strip_prefix("svc.")? == cluster;
    let domain = cluster.to_ascii_lowercase();
    (is_of_kubelet && domain.split('.').all(crate::dns::is_dns_label)).then_some(domain)
}

/// Returns this Pod's only name server if that is a Service, which every node reaches under the same address.
pub fn find_dns_service() -> Option<IpAddr> {
    let api_server = std::env::var("KUBERNETES_SERVICE_HOST").ok()?.parse().ok()?;
    parse_dns_service(&fs::read_to_string("/etc/resolv.conf").ok()?, api_server)
}

/// Installers give the first address for Services to the API server, and one of the next to DNS.
fn parse_dns_service(resolv_conf: &str, api_server: IpAddr) -> Option<IpAddr> {
    let mut servers = resolv_conf
        .lines()
        .filter_map(|line| line.strip_prefix("nameserver"));
    let server = servers.next()?.trim().parse().ok()?;
    let (first, own) = (to_bits(api_server), to_bits(server));
    (first % 16 == 1 && own > first && own / 16 == first / 16 && servers.next().is_none()).then_some(server)
}

fn to_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// Resolves a host as the clients of [`build_client`](super::build_client) do.
///
/// # Errors
/// The system finds no address.
pub async fn lookup_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let candidates = match PodResolver::of_this_process() {
        Some(resolver) => resolver.list_candidates(host),
        None => vec![host.to_owned()],
    };
    lookup_first(candidates, port).await
}

async fn lookup_first(candidates: Vec<String>, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut failure = io::Error::from(io::ErrorKind::NotFound);
    for candidate in candidates {
        match tokio::net::lookup_host((candidate, port)).await {
            Ok(addresses) => return Ok(addresses.collect()),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

impl Resolve for PodResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let lookup = lookup_first(self.list_candidates(name.as_str()), 0);
        Box::pin(async move { Ok(Box::new(lookup.await?.into_iter()) as Addrs) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: &str = "search own.svc.k8s.test svc.k8s.test k8s.test";

    #[test]
    fn only_a_name_without_a_dot_or_of_the_hosts_file_is_left_to_the_system() {
        let resolv_conf = format!("nameserver 10.96.0.10\n{CLUSTER} home.test\noptions ndots:5\n");
        let hosts = "192.0.2.1 Alias.example.com # api.example.com\n";
        let resolver = PodResolver::parse(&resolv_conf, hosts).unwrap();
        for name in ["nas", "alias.example.com", "api.example.com.", "192.0.2.7"] {
            assert_eq!(resolver.list_candidates(name), [name]);
        }
        for name in [
            "web.shop",
            "web.shop.svc",
            "web.shop.svc.k8s.test",
            "api.example.com",
        ] {
            let expected = [".own.svc.k8s.test.", ".svc.k8s.test.", ".k8s.test.", "."];
            assert_eq!(
                resolver.list_candidates(name),
                expected.map(|end| format!("{name}{end}"))
            );
        }
    }

    #[test]
    fn only_the_search_domains_of_a_kubelet_name_the_clusters_domain() {
        for (resolv_conf, domain) in [
            (CLUSTER, Some("k8s.test")),
            ("search a.svc.Corp. svc.Corp. Corp. home.test", Some("corp")),
            ("search office.test svc.corp.test corp.test", None),
            ("search a.svc.x_y svc.x_y x_y", None),
            ("search home.test", None),
            ("", None),
        ] {
            assert_eq!(
                parse_cluster_domain(resolv_conf).as_deref(),
                domain,
                "{resolv_conf}"
            );
        }
    }

    #[test]
    fn only_a_single_name_server_next_to_the_api_server_is_a_service() {
        for (servers, api_server, is_service) in [
            ("10.96.0.10", "10.96.0.1", true),
            ("fd00:10:96::a", "fd00:10:96::1", true),
            ("169.254.20.10", "10.96.0.1", false),
            ("192.0.2.12", "192.0.2.10", false),
            ("127.0.0.53", "127.0.0.1", false),
            ("10.96.0.10\nnameserver 192.0.2.1", "10.96.0.1", false),
            ("", "10.96.0.1", false),
        ] {
            let found = parse_dns_service(
                &format!("{CLUSTER}\nnameserver {servers}\n"),
                api_server.parse().unwrap(),
            );
            assert_eq!(found, is_service.then(|| servers.parse().unwrap()), "{servers}");
        }
    }

    #[test]
    fn a_machine_without_an_inherited_domain_keeps_the_resolver_of_the_system() {
        for resolv_conf in [
            "",
            CLUSTER,
            &format!("{CLUSTER} ."),
            "search a.test b.test c.test d.test",
        ] {
            assert!(PodResolver::parse(resolv_conf, "").is_none(), "{resolv_conf}");
        }
    }
}
