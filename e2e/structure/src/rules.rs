//! The rules of structure, as pure functions of a crate's modules. Each returns one line per violation.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{ModulePath, Modules};

type Rule = fn(&Modules) -> Vec<String>;

pub(crate) const RULES: [(&str, Rule); 3] = [
    ("imports in a circle", find_circles),
    ("files over 600 lines, layers over 150", find_long_files),
    ("functions over 80 lines", find_long_functions),
];

/// Limits the chain of re-exports, which ends a name that seems to refer to itself.
const MAX_HOPS: u8 = 8;

/// Finds the module that defines `path`, as seen from the module `from`. Names of other crates stay with the importer.
fn resolve(modules: &Modules, from: &[String], path: &[String], hops: u8) -> ModulePath {
    let mut at = from.to_vec();
    let mut rest = path.iter();
    while let Some(segment) = rest.next() {
        let below = [at.clone(), vec![segment.clone()]].concat();
        match segment.as_str() {
            "crate" => at.clear(),
            "self" => {}
            "super" => drop(at.pop()),
            _ if modules.contains_key(&below) => at = below,
            name => {
                return match modules.get(&at).and_then(|module| module.aliases.get(name)) {
                    Some(target) if hops < MAX_HOPS => {
                        resolve(modules, &at, &[target, rest.as_slice()].concat(), hops + 1)
                    }
                    _ => at,
                };
            }
        }
    }
    at
}

fn find_circles(modules: &Modules) -> Vec<String> {
    find_circles_where(modules, |_| true)
}

/// The rule for test tools, whose files of one folder may import each other.
pub(crate) fn find_folder_circles(modules: &Modules) -> Vec<String> {
    let folders: BTreeSet<String> = modules
        .keys()
        .filter_map(|path| Some(path.split_last()?.1.join("::")))
        .collect();
    find_circles_where(modules, |node| folders.contains(node))
}

/// An import connects the two entries of the closest folder that holds both files.
fn find_circles_where(modules: &Modules, counts: impl Fn(&String) -> bool) -> Vec<String> {
    let mut edges = BTreeMap::new();
    for (from, module) in modules {
        for path in &module.paths {
            let to = resolve(modules, from, path, 0);
            let shared = from
                .iter()
                .zip(&to)
                .take_while(|(one, other)| one == other)
                .count();
            let node = |path: &ModulePath| match path.get(..=shared) {
                Some(entry) => entry.join("::"),
                None => format!("{}::self", path.join("::")),
            };
            if *from != to {
                let example = format!("{} uses {}", module.file.display(), path.join("::"));
                edges.entry((node(from), node(&to))).or_insert(example);
            }
        }
    }
    let reaches = |start: &String, goal: &String| {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![start]);
        while let Some(node) = pending.pop() {
            if seen.insert(node) {
                pending.extend(edges.keys().filter(|(from, _)| from == node).map(|(_, to)| to));
            }
        }
        seen.contains(goal)
    };
    let circular = edges
        .iter()
        .filter(|((from, to), _)| (counts(from) || counts(to)) && reaches(to, from));
    circular
        .map(|((from, to), example)| format!("{from} -> {to}: {example}"))
        .collect()
}

fn find_long_files(modules: &Modules) -> Vec<String> {
    let limit = |path: &ModulePath| {
        if path.first().is_some_and(|top| top == "layers") {
            150
        } else {
            600
        }
    };
    let long = modules.iter().filter(|(path, module)| module.lines > limit(path));
    long.map(|(_, module)| format!("{}: {}", module.file.display(), module.lines))
        .collect()
}

fn find_long_functions(modules: &Modules) -> Vec<String> {
    let per_file = modules.values().map(|module| {
        let long = module.functions.iter().filter(|(_, lines)| *lines > 80);
        long.map(|(name, lines)| format!("{} {name}: {lines}", module.file.display()))
    });
    per_file.flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::{io, path::Path};

    use super::RULES;
    use crate::source::read_crate;

    fn count_violations(files: &[(&str, &str)]) -> [usize; 3] {
        let read = |path: &Path| {
            let file = files.iter().find(|(name, _)| path == Path::new(name));
            file.map(|(_, text)| (*text).to_owned())
                .ok_or(io::ErrorKind::NotFound.into())
        };
        let modules = read_crate(Path::new(""), &read).unwrap();
        RULES.map(|(_, rule)| rule(&modules).len())
    }

    #[test]
    fn a_re_export_hides_no_circle_and_makes_none() {
        let count = |b| {
            count_violations(&[
                ("lib.rs", "mod a; mod b; pub use {a::inner::A, b::B};"),
                ("a/mod.rs", "pub mod inner;"),
                ("a/inner.rs", "use crate::B; pub struct A(B);"),
                ("b.rs", b),
            ])
        };
        assert_eq!(count("pub struct B;"), [0; 3]);
        assert_eq!(count("pub struct B(Box<super::A>);"), [2, 0, 0]);
    }

    #[test]
    fn files_of_one_folder_may_not_import_each_other() {
        let files = [
            ("lib.rs", "mod a; mod b;"),
            ("a.rs", "pub struct A(crate::b::B);"),
            ("b.rs", "pub struct B(Box<crate::a::A>);"),
        ];
        assert_eq!(count_violations(&files), [2, 0, 0]);
    }

    #[test]
    fn folders_can_form_a_circle_although_no_files_do() {
        let files = [
            ("lib.rs", "mod a; mod b;"),
            ("a/mod.rs", "mod high; mod low;"),
            ("a/high.rs", "use crate::b::B;"),
            ("a/low.rs", "pub struct Low;"),
            ("b.rs", "pub struct B(crate::a::low::Low);"),
        ];
        assert_eq!(count_violations(&files), [2, 0, 0]);
    }

    #[test]
    fn layers_have_a_lower_limit() {
        let long = "\n".repeat(151);
        assert_eq!(count_violations(&[("lib.rs", &long)]), [0; 3]);
        assert_eq!(
            count_violations(&[("lib.rs", "mod layers;"), ("layers.rs", &long)]),
            [0, 1, 0]
        );
    }

    #[test]
    fn sizes_count_outside_of_tests_only() {
        let long = format!("fn long() {{ {} }}", "\n".repeat(600));
        assert_eq!(count_violations(&[("lib.rs", &long)]), [0, 1, 1]);
        let tests = format!("#[cfg(test)] mod tests {{ {long} }}");
        assert_eq!(count_violations(&[("lib.rs", &tests)]), [0; 3]);
    }
}
