//! Guards the commands and their flags: names, variables, defaults, values, and which flags go together.

use clap::{Arg, ArgAction, Command, CommandFactory, builder::Resettable, error::ErrorKind, value_parser};
use routewright::cli::Cli;
use routewright_tyk::installation::extension::Extensions;

use super::listing::{Listing, assert_unbroken, assert_verdict, read_released};

/// A parser does not tell its values, so each one is tried with these. They include the edges of each range.
const SAMPLES: &str = "1 0 256 65535 86400 true false TRUE yes no on off t f y n 5s 1m 1h30m 0.0.0.0:80 [::]:80 a a-1 a,b A_b./c all";
const ANY: &str = "any value";

fn is_accepted(flag: &Arg, value: &str) -> bool {
    let alone = Arg::new("v")
        .long("v")
        .value_parser(flag.get_value_parser().clone());
    let words = ["c".to_owned(), format!("--v={value}")];
    Command::new("c").arg(alone).try_get_matches_from(words).is_ok()
}

/// Returns the accepted values, and whether no sample was refused.
fn list_values(flag: &Arg) -> (Vec<String>, bool) {
    let mut values: Vec<String> = SAMPLES.split(' ').map(str::to_owned).collect();
    values.extend(
        Extensions::all()
            .to_string()
            .split(',')
            .map(|name| name.trim().to_owned()),
    );
    for value in flag.get_possible_values() {
        values.extend(value.get_name_and_aliases().map(str::to_owned));
    }
    let tried = values.len();
    values.retain(|value| is_accepted(flag, value));
    let is_any = values.len() == tried;
    (values, is_any)
}

fn list_facts(flag: &Arg) -> Vec<String> {
    let shorts = flag
        .get_short()
        .into_iter()
        .chain(flag.get_all_short_aliases().unwrap_or_default());
    let mut facts: Vec<String> = shorts.map(|short| format!("-{short}")).collect();
    facts.extend(flag.get_env().map(|name| format!("${}", name.display())));
    let counts = flag.get_num_args().unwrap();
    let takes = |count| (counts.min_values()..=counts.max_values()).contains(&count);
    facts.extend(
        (0..=2)
            .filter(|count| takes(*count))
            .map(|count| format!("takes {count}")),
    );
    if counts.takes_values() {
        let defaults = flag
            .get_default_values()
            .iter()
            .map(|value| value.display().to_string());
        facts.push(format!("default {:?}", Vec::from_iter(defaults)));
        facts.extend(flag.get_value_delimiter().map(|mark| format!("split at {mark}")));
        facts.extend(matches!(flag.get_action(), ArgAction::Append).then(|| "repeats".to_owned()));
        facts.extend(is_accepted(flag, "").then(|| "may be empty".to_owned()));
        let (values, is_any) = list_values(flag);
        match is_any {
            true => facts.push(ANY.to_owned()),
            false => facts.extend(values.iter().map(|value| format!("={value}"))),
        }
    }
    if takes(0) && takes(1) {
        let bare = flag.clone().env(Resettable::Reset).long("v");
        let matches = Command::new("c")
            .arg(bare)
            .try_get_matches_from(["c", "--v"])
            .unwrap();
        let values = matches.get_raw(flag.get_id().as_str()).into_iter().flatten();
        facts.push(format!("alone {:?}", Vec::from_iter(values)));
    }
    facts
}

/// Lists each flag under each of its long names, and under each name of its command.
fn list_flags(mut program: Command) -> Listing {
    program.build();
    let (mut listing, mut pending) = (Listing::default(), vec![("routewright".to_owned(), &program)]);
    while let Some((path, command)) = pending.pop() {
        for flag in command.get_arguments() {
            let longs = flag
                .get_long()
                .into_iter()
                .chain(flag.get_all_aliases().unwrap_or_default());
            let position = flag.get_index().map(|index| format!("<{index}>"));
            for name in longs.map(|long| format!("--{long}")).chain(position) {
                listing.add(format!("{path} {name}"), list_facts(flag));
            }
        }
        for inner in command.get_subcommands() {
            let names = inner.get_all_aliases().chain([inner.get_name()]);
            pending.extend(names.map(|name| (format!("{path} {name}"), inner)));
        }
    }
    listing
}

/// A flag that now takes any value also takes its released ones.
fn find_lost(released: &Listing, mut now: Listing) -> Vec<String> {
    for (flag, facts) in now.0.iter_mut().filter(|(_, facts)| facts.contains(ANY)) {
        let earlier = released.0.get(flag).into_iter().flatten();
        facts.extend(earlier.filter(|fact| fact.starts_with('=')).cloned());
    }
    released.find_breaks(&now)
}

/// The variables of the test's own process must not satisfy or disturb a command line.
fn without_variables(program: Command) -> Command {
    program.mut_subcommands(|command| command.mut_args(|flag| flag.env(Resettable::Reset)))
}

/// Lists command lines that parse: for each flag the shortest one, and the longest one. A new requirement fails a
/// short line, and a new conflict a long one.
fn list_lines(program: Command) -> Listing {
    let (mut program, mut listing) = (without_variables(program), Listing::default());
    program.build();
    for command in program.get_subcommands() {
        let spell = |flag: &Arg| match (flag.get_long(), flag.get_action().takes_values()) {
            (Some(long), false) => format!("--{long}"),
            (Some(long), true) => format!("--{long}={}", list_values(flag).0.first().expect("add a sample")),
            (None, _) => list_values(flag)
                .0
                .first()
                .map_or("bucket/a", String::as_str)
                .to_owned(),
        };
        let flags = command
            .get_arguments()
            .filter(|flag| !["help", "version"].contains(&flag.get_id().as_str()));
        let words: Vec<String> = flags.map(spell).collect();
        let mut parser = command.clone().no_binary_name(true);
        let mut parse = |line: &[&String]| {
            parser
                .try_get_matches_from_mut(line)
                .map(drop)
                .map_err(|error| error.kind())
        };
        for wanted in words.iter().map(Some).chain([None]) {
            let mut long = Vec::from_iter(wanted);
            for word in words.iter().filter(|word| Some(*word) != wanted) {
                long.push(word);
                if parse(&long) == Err(ErrorKind::ArgumentConflict) {
                    long.pop();
                }
            }
            long.sort();
            let mut short = long.clone();
            // A flag can go only after the flags that need it, so one pass is not enough.
            for word in long
                .iter()
                .cycle()
                .take(3 * long.len())
                .filter(|word| Some(**word) != wanted)
            {
                let rest: Vec<_> = short.iter().copied().filter(|other| other != word).collect();
                if parse(&rest).is_ok() {
                    short = rest;
                }
            }
            for line in [short, long].iter().filter(|line| parse(line).is_ok()) {
                let line = line.iter().fold(command.get_name().to_owned(), |line, word| {
                    format!("{line} {word}")
                });
                listing.add(line, []);
            }
        }
    }
    listing
}

fn find_refused(lines: &Listing, program: Command) -> Vec<String> {
    let mut program = without_variables(program).no_binary_name(true);
    let refused = lines.0.keys().filter_map(|line| {
        let error = program.try_get_matches_from_mut(line.split(' ')).err()?;
        Some(format!("routewright {line}: {:?}", error.kind()))
    });
    refused.collect()
}

#[test]
fn the_program_keeps_its_released_flags() {
    let now = list_flags(Cli::command());
    let mut breaks = find_lost(&read_released("flags", || now.clone()), now);
    let lines = read_released("command-lines", || list_lines(Cli::command()));
    breaks.extend(find_refused(&lines, Cli::command()));
    assert_unbroken(&breaks);
}

#[test]
fn a_planted_break_of_a_flag_is_found_and_an_addition_passes() {
    type Edit = fn(Arg) -> Arg;
    #[rustfmt::skip]
    let rows: [(&str, &str, Edit, &str); 16] = [
        ("cleanup", "yes", |flag| flag.long("force"), "cleanup --yes: is gone"),
        ("cleanup", "yes", |flag| flag.short(None), "cleanup --yes: lost `-y`"),
        ("cleanup", "instance", |flag| flag.env("RELEASE"), "lost `$INSTANCE`"),
        ("cleanup", "tyk_timeout", |flag| flag.default_value("60"), "lost `default [\"90\"]`"),
        ("cleanup", "garage_only", |flag| flag.value_parser(["keys"]), "lost `=buckets`"),
        ("cleanup", "instance", |flag| flag.value_parser(["routewright", "1"]), "lost `any value`"),
        ("run", "concurrency", |flag| flag.value_parser(value_parser!(u16).range(1..=255)), "lost `=256`"),
        ("run", "enable_tyk", |flag| flag.default_missing_value("false"), "lost `alone [\"true\"]`"),
        ("run", "allowed_label_prefixes", |flag| flag.value_delimiter(';'), "lost `split at ,`"),
        ("cleanup", "yes", |flag| flag.required(true), "cleanup --garage: MissingRequiredArgument"),
        ("cleanup", "dry_run", |flag| flag.requires("namespace"), "MissingRequiredArgument"),
        ("cleanup", "dry_run", |flag| flag.conflicts_with("yes"), "ArgumentConflict"),
        ("cleanup", "yes", |flag| flag.long("force").alias("yes"), ""),
        ("cleanup", "dry_run", |flag| flag.short('d').env("DRY_RUN"), ""),
        ("cleanup", "garage_only", |flag| flag.value_parser(value_parser!(String)), ""),
        ("run", "concurrency", |flag| flag.value_parser(value_parser!(u32)), ""),
    ];
    // One command at a time, because trying the samples takes time.
    let build = |edit: &dyn Fn(Command) -> Command, name: &str| {
        Command::new("routewright")
            .disable_help_subcommand(true)
            .subcommand(edit(Cli::command().find_subcommand(name).unwrap().clone()))
    };
    let lines = list_lines(build(&|same| same, "cleanup"));
    let judge = |name: &str, edit: &dyn Fn(Command) -> Command| {
        let mut breaks = find_lost(
            &list_flags(build(&|same| same, name)),
            list_flags(build(edit, name)),
        );
        if name == "cleanup" {
            breaks.extend(find_refused(&lines, build(edit, name)));
        }
        breaks
    };
    for (name, flag, edit, expected) in rows {
        assert_verdict(
            flag,
            &judge(name, &|command| command.mut_arg(flag, edit)),
            expected,
        );
    }
    let new = Arg::new("new").long("new").conflicts_with("yes");
    assert_verdict(
        "a new flag",
        &judge("cleanup", &|command| command.arg(new.clone())),
        "",
    );
    assert_verdict(
        "a new name",
        &judge("run", &|command| command.name("serve")),
        "run --help: is gone",
    );
}
