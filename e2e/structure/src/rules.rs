//! The rules of structure, as pure functions of a crate's modules. Each returns one line per violation.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{ModulePath, Modules};

type Rule = fn(&Modules) -> Vec<String>;

/// The first rules are about circles.
pub(crate) const CIRCLE_RULES: usize = 2;

pub(crate) const RULES: [(&str, Rule); 5] = [
    ("imports in a circle of files", |modules| {
        find_circles(modules, false)
    }),
    ("imports in a circle of folders (arrows back up)", |modules| {
        find_circles(modules, true)
    }),
    ("files over 600 lines, layers over 150", find_long_files),
    (
        "functions over 80 lines, registrations over 15",
        find_long_functions,
    ),
    ("type names used twice in a crate", find_repeated_types),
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

/// With `by_folder`, an import connects the two entries of the closest folder that holds both files.
fn find_circles(modules: &Modules, by_folder: bool) -> Vec<String> {
    let mut edges = BTreeMap::new();
    for (from, module) in modules {
        for path in &module.paths {
            let to = resolve(modules, from, path, 0);
            let shared = from
                .iter()
                .zip(&to)
                .take_while(|(one, other)| one == other)
                .count();
            let node = |path: &ModulePath| match (by_folder, path.get(..=shared)) {
                (false, _) => path.join("::"),
                (true, Some(entry)) => entry.join("::"),
                (true, None) => format!("{}::self", path.join("::")),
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
    let circular = edges.iter().filter(|((from, to), _)| reaches(to, from));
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
        let limit = |name: &str| if name.starts_with("register_") { 15 } else { 80 };
        let long = module
            .functions
            .iter()
            .filter(move |(name, lines)| *lines > limit(name));
        long.map(|(name, lines)| format!("{} {name}: {lines}", module.file.display()))
    });
    per_file.flatten().collect()
}

fn find_repeated_types(modules: &Modules) -> Vec<String> {
    let mut files = BTreeMap::<_, Vec<_>>::new();
    for module in modules.values() {
        for name in &module.types {
            files
                .entry(name)
                .or_default()
                .push(module.file.display().to_string());
        }
    }
    files.retain(|_, files| files.len() > 1);
    files
        .iter()
        .map(|(name, files)| format!("{name}: {}", files.join(", ")))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::{io, path::Path};

    use super::RULES;
    use crate::source::read_crate;

    fn count_violations(files: &[(&str, &str)]) -> [usize; 5] {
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
        let root = ("lib.rs", "mod a; mod b; pub use {a::A, b::B};");
        let a = ("a.rs", "use crate::B; pub struct A(B);");
        assert_eq!(count_violations(&[root, a, ("b.rs", "pub struct B;")]), [0; 5]);
        assert_eq!(
            count_violations(&[root, a, ("b.rs", "pub struct B(Box<super::A>);")]),
            [2, 2, 0, 0, 0]
        );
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
        assert_eq!(count_violations(&files), [0, 2, 0, 0, 0]);
    }

    #[test]
    fn layers_and_registrations_have_lower_limits() {
        let long = |name: &str| format!("fn {name}() {{ {} }} {}", "\n".repeat(15), "\n".repeat(150));
        assert_eq!(count_violations(&[("lib.rs", &long("other"))]), [0; 5]);
        let files = [("lib.rs", "mod layers;"), ("layers.rs", &long("register_pages"))];
        assert_eq!(count_violations(&files), [0, 0, 1, 1, 0]);
    }

    #[test]
    fn an_enum_inside_a_macro_has_a_name_too() {
        let twice = "struct A; named_enum! { enum A { B = \"b\", } }";
        assert_eq!(count_violations(&[("lib.rs", twice)]), [0, 0, 0, 0, 1]);
    }

    #[test]
    fn sizes_and_names_count_outside_of_tests_only() {
        let long = format!("struct A; fn long() {{ struct A; {} }}", "\n".repeat(600));
        assert_eq!(count_violations(&[("lib.rs", &long)]), [0, 0, 1, 1, 1]);
        let tests = format!("#[cfg(test)] mod tests {{ {long} }}");
        assert_eq!(count_violations(&[("lib.rs", &tests)]), [0; 5]);
    }
}
