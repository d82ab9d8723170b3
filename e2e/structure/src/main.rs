//! `cargo structure [FOLDER…]`: checks the product's crates against the rules of structure, and counts their lines.
//! Cargo itself refuses circles between crates.
#![allow(clippy::print_stdout)]

#[cfg(test)]
mod offered;
mod rules;
mod source;

use std::{path::Path, process::ExitCode};

const PRODUCT: [&str; 5] = [
    "framework",
    "crds",
    "controllers/garage",
    "controllers/tyk",
    "controllers/routewright",
];

/// Crates that only tests use. They must have no circle of folders; their lines do not count.
const TEST_TOOLS: [&str; 2] = ["framework/fake-apiserver", "e2e"];

fn read_folder(folder: &str) -> Result<source::Modules, String> {
    source::read_crate(&Path::new(folder).join("src"), &|file| {
        std::fs::read_to_string(file)
    })
}

fn main() -> Result<ExitCode, String> {
    let mut folders: Vec<String> = std::env::args().skip(1).collect();
    let mut tools = Vec::new();
    if folders.is_empty() {
        folders.extend(PRODUCT.map(String::from));
        tools = TEST_TOOLS
            .into_iter()
            .map(read_folder)
            .collect::<Result<_, _>>()?;
    }
    let (mut crates, mut total) = (Vec::new(), 0);
    for folder in &folders {
        let modules = read_folder(folder)?;
        let lines: usize = modules.values().map(|module| module.lines).sum();
        println!("{folder}: {lines} lines in {} files", modules.len());
        total += lines;
        crates.push(modules);
    }
    println!("lines without tests: {total}");
    let mut code = ExitCode::SUCCESS;
    let of_product = rules::RULES.map(|(title, rule)| (title, Vec::from_iter(crates.iter().flat_map(rule))));
    let of_tools = Vec::from_iter(tools.iter().flat_map(rules::find_folder_circles));
    for (title, violations) in of_product
        .into_iter()
        .chain([("imports in a circle of folders, in test tools", of_tools)])
    {
        println!("{title}: {}", violations.len());
        for violation in violations {
            println!("  {violation}");
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}
