//! `sim --seeds N --from S`: plays N histories, and tells each one that went wrong. `sim --seed S`: plays one and tells it
//! whole.
#![allow(clippy::print_stdout, clippy::print_stderr, clippy::expect_used)] // a program for the terminal

use std::{
    collections::BTreeMap,
    process::{Command, ExitCode, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use clap::Parser;
use routewright_sim::{
    coverage::Coverage,
    determinism, history,
    play::{self, Verdict},
};
use serde_json::{Value, json};
use tracing_subscriber::fmt::{format::Writer, time::FormatTime};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Plays histories of the simulated world.
#[derive(Parser)]
struct Arguments {
    /// Number of histories.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Seed of the first one. From 1000000000 on, the histories are about GarageKeys. From 2000000000 on, they also
    /// have restores, a wrong Garage and stale reads. From 3000000000 on, they are about the Pods of a gateway. From
    /// 4000000000 on, those also serve GRPCRoutes and demand client certificates. From 5000000000 on, they are
    /// about AuthenticationFilters, and from 6000000000 on about spec.emptyOnDelete.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Play only the seeds whose histories have Tyk extensions.
    #[arg(long, conflicts_with = "seed")]
    extensions: bool,
    /// Play this one alone and tell it whole.
    #[arg(long)]
    seed: Option<u64>,
    /// With `--seed`: play only these steps, counted from 0 (`3,17,40`), as a shortened history lists them.
    #[arg(long, requires = "seed", value_delimiter = ',', num_args = 0..)]
    steps: Option<Vec<usize>>,
    /// With `--seed`: print what the replicas log, too, as far as this filter lets it pass (`info`, `routewright=debug`).
    #[arg(long, requires = "seed")]
    log: Option<String>,
    /// Print what is counted of it instead of its story, for the process that plays many.
    #[arg(long, hide = true, requires = "seed")]
    counts: bool,
    /// Histories at once.
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Seconds that may be spent on shortening a bad history.
    #[arg(long, default_value_t = 60)]
    shorten: u64,
    /// End after this number of bad histories.
    #[arg(long, default_value_t = 5)]
    most: usize,
}

/// The summary of a history that was played among others.
#[derive(Default)]
struct Played {
    seed: u64,
    text: String,
    /// The first rule that was broken.
    rule: Option<String>,
}

/// The totals of all histories.
#[derive(Default)]
struct Sum {
    played: u64,
    simulated: u64,
    coverage: Coverage,
    /// How often the oracle applied each rule.
    judged: BTreeMap<String, u64>,
    /// How often the oracle skipped a judgement, by reason.
    skipped: BTreeMap<String, u64>,
    bad: Vec<Played>,
}

fn main() -> ExitCode {
    determinism::prepare_process();
    let arguments = Arguments::parse();
    match arguments.seed {
        Some(seed) => {
            if let Some(filter) = &arguments.log {
                tracing_subscriber::fmt()
                    .with_env_filter(filter)
                    .with_timer(SimulatedTime)
                    .with_ansi(false)
                    .init();
            }
            play_one(seed, &arguments)
        }
        None => play_many(&arguments),
    }
}

/// The time of the world, as the story tells it.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:>7.1} s", determinism::now().as_secs_f64())
    }
}

fn play_one(seed: u64, arguments: &Arguments) -> ExitCode {
    let mut history = history::write(seed);
    if let Some(steps) = &arguments.steps {
        history = history.select_steps(steps);
    }
    let verdict = play::play(&history);
    if arguments.counts {
        println!("{}", counted(&verdict));
    } else {
        for line in &verdict.story {
            println!("{line}");
        }
        println!("{}", summary(&verdict));
    }
    code(verdict.violations.is_empty())
}

/// Each in a process of its own: what one leaves in a process (numbers of tasks, seeds of runtimes) would reach the next,
/// and a seed would be another history there than alone.
fn play_many(arguments: &Arguments) -> ExitCode {
    let begun = Instant::now();
    let (next, end) = (AtomicU64::new(arguments.from), arguments.from + arguments.seeds);
    let sum = Mutex::new(Sum::default());
    let locked = || sum.lock().expect("no panic holds it");
    std::thread::scope(|scope| {
        for _ in 0..arguments.threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::SeqCst);
                    if seed >= end || locked().bad.len() >= arguments.most {
                        return;
                    }
                    if arguments.extensions && !history::write(seed).has_extensions() {
                        continue;
                    }
                    let counts = play_apart(seed, None);
                    let mut sum = locked();
                    if let Some(bad) = add(&mut sum, seed, &counts) {
                        println!("{}", bad.text);
                        sum.bad.push(bad);
                    }
                }
            });
        }
    });
    let sum = sum.into_inner().expect("no panic holds it");
    for Played { seed, rule, .. } in &sum.bad {
        let Some(rule) = rule else {
            continue;
        };
        if arguments.shorten == 0 {
            continue;
        }
        let until = Instant::now() + Duration::from_secs(arguments.shorten);
        let whole = history::write(*seed);
        let is_bad = |steps: &[usize]| {
            Instant::now() < until && play_apart(*seed, Some(steps)).get("rule") == Some(&json!(rule))
        };
        let steps = play::shorten(whole.steps.len(), is_bad);
        println!("\nshortened: {rule}\n{}", play::tell(&whole.select_steps(&steps)));
        println!(
            "every write of it: cargo e2e sim --seed {seed} --steps {}\n",
            join_steps(&steps)
        );
    }
    println!("{}", sum.coverage);
    for (title, counts) in [("judged", &sum.judged), ("skipped", &sum.skipped)] {
        println!("the oracle {title} {}:", counts.values().sum::<u64>());
        for (name, count) in counts {
            println!("{count:>10}  {name}");
        }
    }
    let (seconds, bad) = (begun.elapsed().as_secs_f64(), sum.bad.len());
    println!(
        "{} histories in {seconds:.0} s ({:.2} a second), {:.0} hours simulated, {bad} with violations",
        sum.played,
        sum.played as f64 / seconds,
        sum.simulated as f64 / 3_600.0,
    );
    // The line by which a tier is counted.
    println!(
        "test result: {}. {} passed; {bad} failed; 0 ignored",
        if bad == 0 { "ok" } else { "FAILED" },
        sum.played - bad as u64,
    );
    code(bad == 0)
}

/// Plays one seed in another process; `Null` of a process that told nothing.
fn play_apart(seed: u64, steps: Option<&[usize]>) -> Value {
    let program = std::env::current_exe().expect("the program knows where it lies");
    let output = Command::new(program)
        .args(["--counts", "--seed", &seed.to_string()])
        .args(steps.map(|_| "--steps"))
        .args(steps.unwrap_or_default().iter().map(usize::to_string))
        .stderr(Stdio::inherit())
        .output()
        .expect("the program can be started again");
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn join_steps(steps: &[usize]) -> String {
    steps.iter().map(usize::to_string).collect::<Vec<_>>().join(",")
}

/// Returns the summary that [`add`] reads.
fn counted(verdict: &Verdict) -> Value {
    json!({
        "text": summary(verdict),
        "rule": verdict.violations.first().map(|found| found.rule),
        "simulated": verdict.simulated.as_secs(),
        "coverage": verdict.coverage.0,
        "judged": verdict.judgement.judged,
        "skipped": verdict.judgement.skipped,
    })
}

/// Adds what a process told of a seed; the history comes back if it went wrong.
fn add(sum: &mut Sum, seed: u64, counts: &Value) -> Option<Played> {
    sum.played += 1;
    sum.simulated += counts["simulated"].as_u64().unwrap_or(0);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    sum.coverage.merge(&Coverage(
        serde_json::from_value(counts["coverage"].clone()).unwrap_or_default(),
    ));
    for (field, total) in [("judged", &mut sum.judged), ("skipped", &mut sum.skipped)] {
        for (name, count) in counts[field].as_object().into_iter().flatten() {
            *total.entry(name.clone()).or_default() += count.as_u64().unwrap_or(0);
        }
    }
    let rule = counts["rule"].as_str().map(str::to_owned);
    if counts.is_null() {
        let text = format!("seed {seed}: the process that plays it ended without a word");
        return Some(Played { seed, text, rule });
    }
    rule.is_some().then(|| Played {
        seed,
        text: text(&counts["text"]),
        rule,
    })
}

fn summary(verdict: &Verdict) -> String {
    let mut text = format!(
        "seed {}: {} s simulated, {} writes, {} violations",
        verdict.seed,
        verdict.simulated.as_secs(),
        verdict.writes,
        verdict.violations.len()
    );
    for found in &verdict.violations {
        text.push_str(&format!(
            "\n  {} (at {} s): {}",
            found.rule, found.at, found.detail
        ));
    }
    text
}

fn code(good: bool) -> ExitCode {
    if good {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
