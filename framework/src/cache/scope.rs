//! The objects that a watch asks for: namespaces, labels and fields.

/// The namespaces of a watch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Scope {
    /// Every namespace; also for cluster-scoped kinds.
    #[default]
    All,
    /// These namespaces, one watch each, feeding one store.
    Namespaces(Vec<String>),
}

/// Narrows a watch by labels and fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Selector {
    /// Label selector; everything if `None`.
    pub labels: Option<String>,
    /// Field selector; everything if `None`.
    pub fields: Option<String>,
}

impl Selector {
    /// Objects with these labels.
    pub fn labels(selector: impl Into<String>) -> Self {
        Self {
            labels: Some(selector.into()),
            fields: None,
        }
    }

    /// Objects with these fields, e.g. `metadata.name=x`.
    pub fn fields(selector: impl Into<String>) -> Self {
        Self {
            labels: None,
            fields: Some(selector.into()),
        }
    }

    pub(super) fn text(&self) -> String {
        let parts = [self.labels.as_deref(), self.fields.as_deref()];
        parts.into_iter().flatten().collect::<Vec<_>>().join(";")
    }
}
