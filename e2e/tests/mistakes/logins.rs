//! The login of the rows that have one: oauth2-proxy with one user, before Garage and the application. Runs only without Pods.

use std::net::{Ipv4Addr, SocketAddr};

use routewright_e2e::Result;
use routewright_e2e::install::neighbours::login_proxy::{LoginProxy, ProxySettings};

/// The user `ada` with the password `mistakes`. A hash of bcrypt would slow each request.
const USERS: &str = "ada:{SHA}SOiC3PNELhDO3Q9MHT3+KuouPwQ=";
/// The proxy takes this header in place of its form.
pub(super) const AUTHORIZATION: &str = "Basic YWRhOm1pc3Rha2Vz";
/// Traefik reaches a Service by its cluster IP, and Garage's has the first address of loopback.
pub(super) const INGRESS_IP: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// The Service with that address. It comes before those of the rows, which could get the address by chance.
pub(super) const INGRESS_SERVICE: &str = "shared-login";

pub(super) fn start(ip: Ipv4Addr, web: SocketAddr, application: u16) -> Result<LoginProxy> {
    let flags = format!(
        "--htpasswd-file=users --client-id=none --client-secret=none --cookie-secret=only-for-a-test! --request-logging=false \
         --upstream=http://{web}/ --upstream=http://127.0.0.1:{application}/test.Echo/"
    );
    let settings = ProxySettings {
        arguments: flags.split(' ').map(str::to_owned).collect(),
        files: vec![("users".to_owned(), USERS.to_owned())],
        ..ProxySettings::default()
    };
    LoginProxy::start(ip, &settings)
}
