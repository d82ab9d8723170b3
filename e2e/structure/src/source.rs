//! Reads the modules of one crate: imports and sizes, without test code. The rules live in `rules`.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use syn::{
    Attribute, Item, UseTree, Visibility,
    spanned::Spanned,
    visit::{self, Visit},
};

/// The segments of a path. A module's path starts below the crate root.
pub(crate) type ModulePath = Vec<String>;

/// The files of a crate, by module.
pub(crate) type Modules = BTreeMap<ModulePath, Module>;

/// One source file.
#[derive(Default)]
pub(crate) struct Module {
    pub file: PathBuf,
    /// Comments and empty lines count.
    pub lines: usize,
    /// The name of each function, and its lines from the signature to the closing brace.
    pub functions: Vec<(String, usize)>,
    /// The paths that the file imports or spells out. A `pub use` only hands a name on, and counts once the file uses it.
    pub paths: Vec<ModulePath>,
    /// The target of each name that a `use` brings into scope.
    pub aliases: BTreeMap<String, ModulePath>,
    submodules: Vec<String>,
}

/// Reads the crate whose `lib.rs` is in `folder`.
pub(crate) fn read_crate(
    folder: &Path,
    read: &dyn Fn(&Path) -> io::Result<String>,
) -> Result<Modules, String> {
    let (mut modules, mut pending) = (Modules::new(), vec![ModulePath::new()]);
    while let Some(path) = pending.pop() {
        let stem = folder.join(if path.is_empty() {
            "lib".into()
        } else {
            path.join("/")
        });
        let (text, file) = [stem.with_extension("rs"), stem.join("mod.rs")]
            .into_iter()
            .find_map(|file| Some((read(&file).ok()?, file)))
            .ok_or_else(|| {
                format!(
                    "cannot read {}.rs: run this in the root of the repository",
                    stem.display()
                )
            })?;
        let syntax = syn::parse_file(&text).map_err(|error| format!("{}: {error}", file.display()))?;
        let mut module = Module {
            file,
            lines: text.lines().count(),
            ..Module::default()
        };
        module.visit_file(&syntax);
        pending.extend(
            module
                .submodules
                .drain(..)
                .map(|name| [path.clone(), vec![name]].concat()),
        );
        modules.insert(path, module);
    }
    Ok(modules)
}

pub(crate) fn is_for_tests(attributes: &[Attribute]) -> bool {
    let mut lists = attributes
        .iter()
        .filter_map(|attribute| attribute.meta.require_list().ok());
    lists.any(|list| {
        let condition = list.tokens.to_string();
        list.path.is_ident("cfg") && condition.contains("test") && !condition.starts_with("not")
    })
}

fn count_lines(first: &impl Spanned, last: &impl Spanned) -> usize {
    last.span().end().line + 1 - first.span().start().line
}

impl Module {
    fn record_import(&mut self, mut path: ModulePath, tree: &UseTree, is_private: bool) {
        let (last, alias) = match tree {
            UseTree::Path(next) => {
                path.push(next.ident.to_string());
                return self.record_import(path, &next.tree, is_private);
            }
            UseTree::Group(group) => {
                for item in &group.items {
                    self.record_import(path.clone(), item, is_private);
                }
                return;
            }
            UseTree::Glob(_) => return self.paths.push(path),
            UseTree::Name(name) => (&name.ident, None),
            UseTree::Rename(rename) => (&rename.ident, Some(rename.rename.to_string())),
        };
        if last != "self" {
            path.push(last.to_string());
        }
        if is_private {
            self.paths.push(path.clone());
        }
        if let Some(name) = alias.or_else(|| path.last().cloned()) {
            self.aliases.insert(name, path);
        }
    }
}

impl Visit<'_> for Module {
    fn visit_item(&mut self, item: &Item) {
        let attributes = match item {
            Item::Struct(item) => &item.attrs,
            Item::Enum(item) => &item.attrs,
            Item::Trait(item) => &item.attrs,
            Item::Type(item) => &item.attrs,
            Item::Mod(item) => &item.attrs,
            Item::Fn(item) => &item.attrs,
            Item::Impl(item) => &item.attrs,
            Item::Use(item) => &item.attrs,
            _ => return visit::visit_item(self, item),
        };
        if is_for_tests(attributes) {
            self.lines -= count_lines(item, item);
            return;
        }
        match item {
            Item::Mod(module) if module.content.is_none() => self.submodules.push(module.ident.to_string()),
            Item::Use(import) => self.record_import(
                Vec::new(),
                &import.tree,
                matches!(import.vis, Visibility::Inherited),
            ),
            Item::Fn(function) => self.functions.push((
                function.sig.ident.to_string(),
                count_lines(&function.sig, &function.block),
            )),
            _ => {}
        }
        visit::visit_item(self, item);
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        self.functions.push((
            method.sig.ident.to_string(),
            count_lines(&method.sig, &method.block),
        ));
        visit::visit_impl_item_fn(self, method);
    }

    // `pub(super)` is a path too, but no import.
    fn visit_visibility(&mut self, _: &Visibility) {}

    fn visit_path(&mut self, path: &syn::Path) {
        let segments: ModulePath = path
            .segments
            .iter()
            .map(|segment| segment.ident.to_string())
            .collect();
        // A single word in lower case is usually a variable.
        if segments.len() > 1 || segments.iter().any(|word| word.starts_with(char::is_uppercase)) {
            self.paths.push(segments);
        }
        visit::visit_path(self, path);
    }
}
