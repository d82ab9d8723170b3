//! `spec.tls` of a Gateway: the certificates of its clients, and its own towards backends. The model decides whether they count.

use super::{
    Problem,
    field::{Field, non_empty},
};

/// The most CA references of a port that the CRD allows.
const MAX_REFERENCES: usize = 16;

/// A reference to a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateRef {
    /// API group, empty for core.
    pub(crate) group: String,
    /// Kind; `Secret` when left out.
    pub(crate) kind: String,
    pub(crate) name: String,
    /// Namespace, if written (default: the Gateway's).
    pub(crate) namespace: Option<String>,
}

/// `spec.tls.frontend`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FrontendTls {
    default: Option<ClientValidation>,
    /// A port without validation overrides the default too.
    per_port: Vec<(u16, Option<ClientValidation>)>,
    /// Any of them refuses the Gateway: a misspelled field must not open a port.
    pub(crate) problems: Vec<Problem>,
}

/// The validation of the clients of one port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientValidation {
    /// The field path, for messages.
    pub(crate) path: String,
    pub(crate) authorities: Vec<CertificateRef>,
    /// The mode is `AllowInsecureFallback`.
    pub(crate) is_optional: bool,
}

impl CertificateRef {
    /// Returns `None` if the field is left out.
    pub(super) fn read(at: Field<'_>) -> Option<Self> {
        let text = |name| non_empty(at.field(name).decode());
        at.is_set().then(|| Self {
            group: text("group").unwrap_or_default(),
            kind: text("kind").unwrap_or_else(|| "Secret".into()),
            name: at
                .require("name", text("name").unwrap_or_default())
                .unwrap_or_default(),
            namespace: text("namespace"),
        })
    }
}

impl FrontendTls {
    /// Returns `None` if the field is left out.
    pub(super) fn read(at: Field<'_>) -> Option<Box<Self>> {
        at.is_set().then_some(())?;
        let ((default, per_port), problems) = at.collect(|at| {
            at.forbid_unknown(&["default", "perPort"]);
            let per_port = at.field("perPort").read_each(|at| {
                at.forbid_unknown(&["port", "tls"]);
                let port = at.field("port");
                Some((
                    port.check_range(port.decode(), 1..=65535)?,
                    read_validation(at.field("tls")),
                ))
            });
            (read_validation(at.field("default")), per_port)
        });
        Some(Box::new(Self {
            default,
            per_port,
            problems,
        }))
    }

    /// Returns the validation of the HTTPS listeners on a port.
    pub(crate) fn find_validation(&self, port: u16) -> Option<&ClientValidation> {
        let own = self.per_port.iter().find(|(other, _)| *other == port);
        own.map_or(&self.default, |(_, validation)| validation).as_ref()
    }

    /// Whether some port names CAs, and lets every client pass or does not.
    pub(crate) fn has_mode(&self, is_optional: bool) -> bool {
        let all = self.per_port.iter().map(|(_, one)| one).chain([&self.default]);
        all.flatten().any(|one| one.is_optional == is_optional)
    }
}

fn read_validation(tls: Field<'_>) -> Option<ClientValidation> {
    tls.forbid_unknown(&["validation"]);
    let at = Some(tls.field("validation")).filter(Field::is_set)?;
    at.forbid_unknown(&["caCertificateRefs", "mode"]);
    at.limit("caCertificateRefs", MAX_REFERENCES);
    let (list, mode) = (at.field("caCertificateRefs"), at.field("mode"));
    if list.items().len() == 0 {
        list.refuse("must name a ConfigMap with the key ca.crt");
    }
    if !matches!(
        mode.text(),
        None | Some("AllowValidOnly" | "AllowInsecureFallback")
    ) {
        mode.refuse_value::<()>("use AllowValidOnly or AllowInsecureFallback");
    }
    Some(ClientValidation {
        path: list.to_string(),
        authorities: list.read_each(CertificateRef::read),
        is_optional: mode.text() == Some("AllowInsecureFallback"),
    })
}
