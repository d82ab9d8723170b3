//! Lists the public API of a crate: each path that users can write, and the shape of each `pub` type.
//!
//! A path begins with `::`. A type is listed under its own name, because it may have several paths or none.

use quote::quote;
use syn::{Attribute, Fields, ImplItem, Item, ItemImpl, ItemTrait, TraitItem};

use super::{
    macros::{split_at, split_rules},
    names::{Crate, Target, describe, is_public, list_arguments, list_imports, target_of},
    spelling::Scope,
};
use crate::source::is_for_tests;
use routewright_fixtures::listing::Listing;

pub(super) fn list_surface(source: &Crate) -> Listing {
    let mut listing = Listing::default();
    add_paths(&mut listing, source, &[], "");
    for (module, items) in &source.items {
        let scope = Scope { source, module };
        for item in items {
            match (item, describe(item)) {
                (Item::Impl(block), _) => add_impl(&mut listing, scope, block),
                (Item::Macro(definition), (attributes, ..)) if has(attributes, "macro_export") => {
                    let rules = split_rules(&definition.mac.tokens).into_iter();
                    let name = definition.ident.as_ref().unwrap();
                    listing.add(
                        format!("::{name}!"),
                        rules.map(|(pattern, _)| pattern.to_string()),
                    );
                }
                (_, (_, true, Some(name))) => add_type(&mut listing, scope, &name.to_string(), item),
                _ => {}
            }
        }
    }
    listing
}

fn has(attributes: &[Attribute], name: &str) -> bool {
    list_arguments(attributes, name).next().is_some()
}

fn list_conditions(attributes: &[Attribute]) -> impl Iterator<Item = String> {
    list_arguments(attributes, "cfg").map(|condition| format!("!cfg({condition})"))
}

/// Adds the public names of a module below `prefix`.
fn add_paths(listing: &mut Listing, source: &Crate, module: &[String], prefix: &str) {
    let (module, items) = source.items.get_key_value(module).unwrap();
    for item in items {
        let (attributes, true, name) = describe(item) else {
            continue;
        };
        let mut named = Vec::from_iter(name.map(|name| (name.to_string(), target_of(module, item))));
        for import in list_imports(item) {
            let targets = source.follow(module, &import).into_iter();
            named.extend(targets.map(|target| (import.name.clone(), target)));
        }
        for (name, target) in named {
            let path = format!("{prefix}::{name}");
            let facts = match target {
                Target::Module(inner) if name == "*" => {
                    add_paths(listing, source, &inner, prefix);
                    continue;
                }
                Target::Module(inner) => {
                    add_paths(listing, source, &inner, &path);
                    vec!["mod".to_owned()]
                }
                Target::Foreign(foreign) => vec![foreign.join("::")],
                Target::Item(module, item) => list_value(Scope { source, module }, item),
            };
            listing.add(path, facts.into_iter().chain(list_conditions(attributes)));
        }
    }
}

/// Lists the facts of a function or constant. A type only gives its name.
fn list_value(scope: Scope, item: &Item) -> Vec<String> {
    let (attributes, _, name) = describe(item);
    let mut facts = match item {
        Item::Fn(function) => scope.list_signature(&function.sig),
        Item::Const(constant) => vec![format!("const {}", scope.spell(&constant.ty))],
        Item::Static(value) => vec![format!("static {}", scope.spell(&value.ty))],
        _ => vec![name.unwrap().to_string()],
    };
    facts.extend(list_conditions(attributes));
    facts
}

fn add_type(listing: &mut Listing, scope: Scope, name: &str, item: &Item) {
    let attributes = describe(item).0;
    let (kind, generics, mut facts) = match item {
        Item::Struct(item) => (
            "struct",
            &item.generics,
            list_fields(scope, attributes, &item.fields, false),
        ),
        Item::Type(item) => (
            "type",
            &item.generics,
            vec![format!("= {}", scope.spell(&item.ty))],
        ),
        Item::Trait(item) => ("trait", &item.generics, add_trait(listing, scope, item)),
        Item::Enum(item) => {
            let mut names = Vec::new();
            for variant in &item.variants {
                let mut facts = list_fields(scope, &variant.attrs, &variant.fields, true);
                facts.extend(list_conditions(&variant.attrs));
                facts.extend(
                    variant
                        .discriminant
                        .iter()
                        .map(|(_, value)| format!("= {}", scope.spell(value))),
                );
                listing.add(format!("{name}::{}", variant.ident), facts);
                names.push(variant.ident.to_string());
            }
            names.sort();
            let closed =
                (!has(attributes, "non_exhaustive")).then(|| format!("exactly {}", names.join(" | ")));
            ("enum", &item.generics, Vec::from_iter(closed))
        }
        _ => return,
    };
    facts.push(format!("{kind}{}", scope.spell_parameters(generics)));
    facts.extend(scope.list_bounds(generics));
    for derived in list_arguments(attributes, "derive").flat_map(|list| split_at(list, ',')) {
        facts.push(format!("impl {}", derived.into_iter().last().unwrap()));
    }
    listing.add(name, facts);
}

/// Lists the public fields. If users can name all fields in a literal or a pattern, their set is a fact too.
fn list_fields(scope: Scope, attributes: &[Attribute], fields: &Fields, is_variant: bool) -> Vec<String> {
    let (mut facts, mut names) = (Vec::new(), Vec::new());
    for (field, member) in fields.iter().zip(fields.members()) {
        if is_variant || is_public(&field.vis) {
            names.push(quote!(#member).to_string());
            facts.push(format!("{}: {}", quote!(#member), scope.spell(&field.ty)));
        }
        // thiserror implements `From` for such a field.
        facts.extend(has(&field.attrs, "from").then(|| "from".to_owned()));
    }
    if names.len() == fields.len() && !has(attributes, "non_exhaustive") {
        names.sort();
        facts.push(match fields {
            Fields::Named(_) => format!("exactly {{{}}}", names.join(", ")),
            Fields::Unnamed(_) => format!("exactly ({})", names.join(", ")),
            Fields::Unit => "unit".to_owned(),
        });
    }
    facts
}

/// Adds the members of a trait and returns its own facts. Callers and implementers both rely on a bound, so it is fixed.
fn add_trait(listing: &mut Listing, scope: Scope, definition: &ItemTrait) -> Vec<String> {
    let fix = |fact: String| {
        [
            format!("!{}", fact.trim_start_matches('!')),
            fact.trim_start_matches('!').to_owned(),
        ]
    };
    let supertraits = definition.supertraits.iter();
    let mut own: Vec<_> = supertraits
        .flat_map(|bound| fix(format!("Self: {}", scope.spell(bound))))
        .collect();
    for member in &definition.items {
        let (name, facts, is_required) = match member {
            TraitItem::Fn(one) => (
                &one.sig.ident,
                scope.list_signature(&one.sig),
                one.default.is_none(),
            ),
            TraitItem::Const(one) => (
                &one.ident,
                vec![format!("const {}", scope.spell(&one.ty))],
                one.default.is_none(),
            ),
            TraitItem::Type(one) => {
                let mut facts = scope.list_bounds(&one.generics);
                facts.extend(one.bounds.iter().map(|bound| format!("!{}", scope.spell(bound))));
                (&one.ident, facts, one.default.is_none())
            }
            _ => panic!("the guard cannot read a member of the trait {}", definition.ident),
        };
        let facts = facts.into_iter().flat_map(|fact| match fact.starts_with('!') {
            true => fix(fact).to_vec(),
            false => vec![fact],
        });
        listing.add(format!("{}::{name}", definition.ident), facts);
        own.extend(is_required.then(|| format!("!implement {name}")));
    }
    own
}

fn add_impl(listing: &mut Listing, scope: Scope, block: &ItemImpl) {
    let (owner, implemented) = (&block.self_ty, block.trait_.as_ref().map(|(_, path, _)| path));
    let named = scope.list_own(&quote!(#owner, #implemented));
    if named.is_empty() || !named.iter().all(|item| describe(item).1) {
        return;
    }
    let mut shared = scope.list_bounds(&block.generics);
    shared.extend(list_conditions(&block.attrs));
    let owner = scope.spell(owner);
    if let Some(implemented) = implemented {
        // By the last segment, so that a derived implementation equals a written one.
        let last = implemented.segments.last().unwrap();
        let implemented = format!("impl {}{}", last.ident, scope.spell(&last.arguments));
        for member in &block.items {
            if let ImplItem::Type(one) = member {
                shared.push(format!("{} = {}", one.ident, scope.spell(&one.ty)));
            }
        }
        let is_plain = shared.is_empty() && !owner.contains('<');
        return match is_plain {
            true => listing.add(owner, [implemented]),
            false => listing.add(format!("{owner}: {implemented}"), shared),
        };
    }
    for member in &block.items {
        let (name, attributes, facts) = match member {
            ImplItem::Fn(one) if is_public(&one.vis) => {
                (&one.sig.ident, &one.attrs, scope.list_signature(&one.sig))
            }
            ImplItem::Const(one) if is_public(&one.vis) => (
                &one.ident,
                &one.attrs,
                vec![format!("const {}", scope.spell(&one.ty))],
            ),
            _ => continue,
        };
        if !is_for_tests(attributes) {
            let facts = facts
                .into_iter()
                .chain(shared.clone())
                .chain(list_conditions(attributes));
            listing.add(format!("{owner}::{name}"), facts);
        }
    }
}
