//! The written list of tests that may skip themselves. The release's suite names one, so that no other test goes missing unseen.

use crate::base::env::{read_variable, repository};
use crate::base::error::{IoContext, Result};

/// Names the list, relative to the repository.
pub(super) const LIST_VARIABLE: &str = "E2E_ALLOWED_SKIPS";

/// The skips that one part may have.
#[derive(Debug)]
pub(super) enum AllowedSkips {
    All,
    /// Those whose report contains one of these texts.
    Listed(Vec<String>),
}

impl AllowedSkips {
    /// Reads the list of [`LIST_VARIABLE`] for a job, whose name begins with that of its part.
    pub(super) fn of_job(job: &str) -> Result<Self> {
        let Some(file) = read_variable(LIST_VARIABLE) else {
            return Ok(Self::All);
        };
        let file = repository().join(file);
        Ok(Self::parse(
            &std::fs::read_to_string(&file).at("read", &file)?,
            job,
        ))
    }

    /// Each line is `PART: TEXT`.
    pub(super) fn parse(list: &str, job: &str) -> Self {
        let entries = list.lines().filter_map(|line| line.trim().split_once(": "));
        let own = entries.filter(|(part, _)| job.split(' ').next() == Some(part));
        Self::Listed(own.map(|(_, text)| text.to_owned()).collect())
    }

    pub(super) fn allows(&self, report: &str) -> bool {
        match self {
            Self::All => true,
            Self::Listed(texts) => texts.iter().any(|text| report.contains(text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::parts::PARTS;

    #[test]
    fn the_suite_of_a_release_names_a_list_whose_parts_exist() {
        let workflow = std::fs::read_to_string(repository().join(".github/workflows/suite.yaml")).unwrap();
        let workflow: serde_json::Value = serde_saphyr::from_str(&workflow).unwrap();
        let file = workflow["jobs"]["part"]["env"][LIST_VARIABLE].as_str().unwrap();
        let list = std::fs::read_to_string(repository().join(file)).unwrap();
        for line in list
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            assert!(
                PARTS
                    .iter()
                    .any(|part| line.starts_with(&format!("{}: ", part.name))),
                "{line}"
            );
        }
    }
}
