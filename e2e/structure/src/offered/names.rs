//! Reads the items of a crate by module, and resolves names through imports and re-exports.

use std::{collections::BTreeMap, path::Path};

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{Attribute, Item, UseTree, Visibility};

use super::macros;
use crate::source::{ModulePath, is_for_tests};

/// Ends a search through imports that form a circle.
const DEEPEST_IMPORT: usize = 8;

/// The target of a name.
#[derive(Clone)]
pub(super) enum Target<'a> {
    Module(ModulePath),
    /// An item, and the module that defines it.
    Item(&'a ModulePath, &'a Item),
    /// A path into another crate.
    Foreign(ModulePath),
}

/// One name of a `use`. A glob has the name `*`.
pub(super) struct Import {
    pub name: String,
    pub path: ModulePath,
}

#[derive(Default)]
pub(super) struct Crate {
    /// The items of each module, without test code and with macros expanded.
    pub items: BTreeMap<ModulePath, Vec<Item>>,
    imports: BTreeMap<ModulePath, Vec<Import>>,
}

impl Crate {
    /// Reads a crate. `read` gets paths below the folder of `lib.rs`.
    pub(super) fn read(read: &dyn Fn(&Path) -> Option<String>) -> Self {
        let mut this = Self::default();
        let mut pending = vec![(ModulePath::new(), None)];
        while let Some((path, inline)) = pending.pop() {
            let mut items: Vec<Item> = inline.unwrap_or_else(|| parse_module(&path, read));
            items.retain(|item| !is_for_tests(describe(item).0));
            for item in &mut items {
                if let Item::Mod(module) = item {
                    let inner = [path.clone(), vec![module.ident.to_string()]].concat();
                    pending.push((inner, module.content.take().map(|(_, items)| items)));
                }
            }
            this.imports
                .insert(path.clone(), items.iter().flat_map(list_imports).collect());
            this.items.insert(path, items);
        }
        macros::expand(&mut this.items);
        this
    }

    /// Resolves a path as `module` sees it. A name may stand for a type and a value at once.
    pub(super) fn resolve(&self, module: &[String], path: &[String]) -> Vec<Target<'_>> {
        self.resolve_within(module, path, DEEPEST_IMPORT)
    }

    fn resolve_within(&self, module: &[String], path: &[String], depth: usize) -> Vec<Target<'_>> {
        let mut found = vec![Target::Module(module.to_vec())];
        for (index, name) in path.iter().enumerate() {
            let step = |target| match (target, name.as_str()) {
                (_, "crate") => vec![Target::Module(Vec::new())],
                (Target::Module(inner), "super") => vec![Target::Module(inner[..inner.len() - 1].to_vec())],
                (target, "self") => vec![target],
                (Target::Module(inner), _) => self.look_up(&inner, name, depth),
                (Target::Foreign(outer), _) => vec![Target::Foreign([outer, vec![name.clone()]].concat())],
                (Target::Item(..), _) => Vec::new(),
            };
            found = found.into_iter().flat_map(step).collect();
            let is_prefix = |target: &Target| !matches!(target, Target::Item(_, Item::Fn(_)));
            if index == 0 && path.len() > 1 && !found.iter().any(is_prefix) {
                return vec![Target::Foreign(path.to_vec())];
            }
        }
        found
    }

    fn look_up(&self, module: &[String], name: &str, depth: usize) -> Vec<Target<'_>> {
        let (Some((module, items)), 1..) = (self.items.get_key_value(module), depth) else {
            return Vec::new();
        };
        let follow = |name: &str| -> Vec<Target<'_>> {
            let imports = self.imports[module].iter().filter(|import| import.name == name);
            imports
                .flat_map(|import| self.resolve_import(module, &import.path, depth - 1))
                .collect()
        };
        let mut found = follow(name);
        let defined = items
            .iter()
            .filter(|item| describe(item).2.is_some_and(|own| own == name));
        found.extend(defined.map(|item| target_of(module, item)));
        if found.is_empty() {
            for glob in follow("*") {
                if let Target::Module(inner) = glob {
                    found.extend(self.look_up(&inner, name, depth - 1));
                }
            }
        }
        found
    }

    fn resolve_import(&self, module: &[String], path: &[String], depth: usize) -> Vec<Target<'_>> {
        // `use serde::Serialize` must not start a search for `serde` through all globs.
        let first = &path[0];
        let is_own = ["crate", "self", "super"].contains(&first.as_str())
            || self.items[module]
                .iter()
                .any(|item| matches!(item, Item::Mod(inner) if inner.ident == first))
            || self.imports[module]
                .iter()
                .any(|one| one.name == *first && one.path[0] != *first);
        match is_own {
            true => self.resolve_within(module, path, depth),
            false => vec![Target::Foreign(path.to_vec())],
        }
    }

    /// Lists the targets of a `use` in `module`.
    pub(super) fn follow(&self, module: &[String], import: &Import) -> Vec<Target<'_>> {
        self.resolve_import(module, &import.path, DEEPEST_IMPORT)
    }
}

fn parse_module(path: &ModulePath, read: &dyn Fn(&Path) -> Option<String>) -> Vec<Item> {
    let stem = if path.is_empty() {
        "lib".to_owned()
    } else {
        path.join("/")
    };
    let files = [format!("{stem}.rs"), format!("{stem}/mod.rs")];
    let text = files.iter().find_map(|file| read(Path::new(file)));
    let parsed = syn::parse_file(&text.unwrap_or_else(|| panic!("cannot read {stem}.rs")));
    parsed.unwrap_or_else(|error| panic!("{stem}.rs: {error}")).items
}

pub(super) fn target_of<'a>(module: &'a ModulePath, item: &'a Item) -> Target<'a> {
    match item {
        Item::Mod(inner) => Target::Module([module.clone(), vec![inner.ident.to_string()]].concat()),
        _ => Target::Item(module, item),
    }
}

/// Returns the attributes of an item, whether it is `pub`, and the name that it defines.
pub(super) fn describe(item: &Item) -> (&[Attribute], bool, Option<&syn::Ident>) {
    let (attributes, visibility, name) = match item {
        Item::Const(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Enum(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Fn(item) => (&item.attrs, &item.vis, Some(&item.sig.ident)),
        Item::Mod(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Static(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Struct(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Trait(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Type(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Use(item) => (&item.attrs, &item.vis, None),
        Item::Impl(item) => return (&item.attrs, false, None),
        Item::Macro(item) => return (&item.attrs, false, None),
        other => panic!(
            "the guard does not know this kind of item: {}",
            other.to_token_stream()
        ),
    };
    (attributes, is_public(visibility), name)
}

pub(super) fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// Lists the arguments of each attribute of this name, such as `Clone, Debug` for `derive`.
pub(super) fn list_arguments<'a>(
    attributes: &'a [Attribute],
    name: &'a str,
) -> impl Iterator<Item = TokenStream> {
    let named = attributes
        .iter()
        .filter(move |attribute| attribute.path().is_ident(name));
    named.map(|attribute| {
        attribute
            .meta
            .require_list()
            .map(|list| list.tokens.clone())
            .unwrap_or_default()
    })
}

/// Lists the names that an item imports: none, unless it is a `use`.
pub(super) fn list_imports(item: &Item) -> Vec<Import> {
    let mut imports = Vec::new();
    if let Item::Use(item) = item {
        flatten(Vec::new(), &item.tree, &mut imports);
    }
    imports
}

fn flatten(mut path: ModulePath, tree: &UseTree, imports: &mut Vec<Import>) {
    let (last, alias) = match tree {
        UseTree::Path(next) => {
            path.push(next.ident.to_string());
            return flatten(path, &next.tree, imports);
        }
        UseTree::Group(group) => {
            return group
                .items
                .iter()
                .for_each(|tree| flatten(path.clone(), tree, imports));
        }
        UseTree::Glob(_) => (None, Some("*".to_owned())),
        UseTree::Name(name) => (Some(&name.ident), None),
        UseTree::Rename(rename) => (Some(&rename.ident), Some(rename.rename.to_string())),
    };
    path.extend(last.filter(|last| *last != "self").map(ToString::to_string));
    let name = alias.unwrap_or_else(|| path[path.len() - 1].clone());
    imports.push(Import { name, path });
}
