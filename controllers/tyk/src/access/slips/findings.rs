//! Collects what an inspection finds, and bounds its number.

/// The most slips, and the most warnings, that an inspection names.
const MOST: usize = 8;

/// The findings about one document, each as `field path: cause; remedy`. They quote keys, and never a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inspection {
    /// Mistakes that disable a check, make Tyk take another credential than the author meant, or make it reject every client.
    pub slips: Vec<String>,
    /// Other parts of the document that Tyk ignores.
    pub warnings: Vec<String>,
}

impl Inspection {
    /// Records a finding, unless it is known or there are too many. The document shows the rest once the first are corrected.
    pub(super) fn record(&mut self, is_slip: bool, path: &str, message: &str) {
        let list = if is_slip {
            &mut self.slips
        } else {
            &mut self.warnings
        };
        let finding = format!("{path}: {message}");
        if list.len() < MOST && !list.contains(&finding) {
            list.push(finding);
        }
    }
}
