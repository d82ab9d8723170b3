//! The standard `process_*` metrics of Prometheus clients. Each value is read during a scrape, so no timer belongs here.
//! Without `/proc`, the values that come from it have no series.

use std::fs;

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};
use rustix::{
    param::{clock_ticks_per_second, page_size},
    process::{Resource, getrlimit},
};

use crate::metrics::Registrar;

/// Numbers of the fields of `/proc/self/stat`, as in proc_pid_stat(5).
const STATE: usize = 3;
const USER_TICKS: usize = 14;
const SYSTEM_TICKS: usize = 15;
const THREADS: usize = 20;
const START_TICKS: usize = 22;
const VIRTUAL_BYTES: usize = 23;
const RESIDENT_PAGES: usize = 24;

/// A metric whose value is read at each scrape.
#[derive(Debug)]
struct Reading(MetricType, fn() -> Option<f64>);

impl EncodeMetric for Reading {
    fn encode(&self, encoder: MetricEncoder<'_>) -> std::fmt::Result {
        match (self.0, (self.1)()) {
            (_, None) => Ok(()),
            (MetricType::Counter, Some(value)) => ConstCounter::new(value).encode(encoder),
            (_, Some(value)) => ConstGauge::new(value).encode(encoder),
        }
    }

    fn metric_type(&self) -> MetricType {
        self.0
    }
}

impl Registrar<'_> {
    /// Registers the CPU time, memory, threads, file descriptors and start time of this process.
    pub fn export_process(&mut self) {
        let cpu = Reading(MetricType::Counter, || {
            Some((read_stat(USER_TICKS)? + read_stat(SYSTEM_TICKS)?) / clock_ticks_per_second() as f64)
        });
        self.register_as("process_cpu_seconds", "User and system CPU time", cpu);
        let mut gauge = |name, help, read| self.register_as(name, help, Reading(MetricType::Gauge, read));
        gauge("process_resident_memory_bytes", "Resident memory", || {
            Some(read_stat(RESIDENT_PAGES)? * page_size() as f64)
        });
        gauge("process_virtual_memory_bytes", "Virtual memory", || {
            read_stat(VIRTUAL_BYTES)
        });
        gauge("process_threads", "Threads", || read_stat(THREADS));
        gauge("process_open_fds", "Open file descriptors", || {
            Some(fs::read_dir("/proc/self/fd").ok()?.count() as f64)
        });
        gauge("process_max_fds", "Limit of open file descriptors", || {
            Some(getrlimit(Resource::Nofile).current? as f64)
        });
        gauge(
            "process_start_time_seconds",
            "Start as Unix time",
            read_start_time,
        );
    }
}

fn read_stat(field: usize) -> Option<f64> {
    parse_stat(&fs::read_to_string("/proc/self/stat").ok()?, field)
}

/// The second field is the program's name in parentheses, and may itself contain blanks and parentheses.
fn parse_stat(stat: &str, field: usize) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(field - STATE)?.parse().ok()
}

fn read_start_time() -> Option<f64> {
    let system = fs::read_to_string("/proc/stat").ok()?;
    let boot: f64 = system
        .lines()
        .find_map(|line| line.strip_prefix("btime "))?
        .parse()
        .ok()?;
    Some(boot + read_stat(START_TICKS)? / clock_ticks_per_second() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_odd_program_name_shifts_no_field() {
        let stat = "7 (a) 1 (b) S 1 7 7 0 -1 4194304 90 0 0 0 140 15 0 0 20 0 6 0 5000 8192000 300 9";
        let fields = [
            USER_TICKS,
            SYSTEM_TICKS,
            THREADS,
            START_TICKS,
            VIRTUAL_BYTES,
            RESIDENT_PAGES,
        ];
        let expected = [140.0, 15.0, 6.0, 5000.0, 8_192_000.0, 300.0];
        assert_eq!(fields.map(|field| parse_stat(stat, field)), expected.map(Some));
        assert_eq!(parse_stat("7 (a) S", THREADS), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_scrape_describes_this_process() {
        let metrics = crate::metrics::Metrics::new("op");
        metrics.register(|r| r.export_process());
        let text = metrics.encode();
        let value = |name: &str| -> f64 {
            let found = text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            found
                .unwrap_or_else(|| panic!("no {name} in {text}"))
                .parse()
                .unwrap()
        };
        assert!(value("process_cpu_seconds_total") >= 0.0);
        assert!(value("process_resident_memory_bytes") > 1e6);
        assert!(value("process_virtual_memory_bytes") > value("process_resident_memory_bytes"));
        assert!((3.0..value("process_max_fds")).contains(&value("process_open_fds")));
        let age = jiff::Timestamp::now().as_second() as f64 - value("process_start_time_seconds");
        assert!((-2.0..86_400.0).contains(&age), "{age}");
    }
}
