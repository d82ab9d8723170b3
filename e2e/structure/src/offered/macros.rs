//! Turns the macros that define public items into those items. An unknown macro fails the guard instead of hiding an item.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::{Item, ItemMacro, ItemStruct};

use super::names::list_arguments;
use crate::source::ModulePath;

pub(super) fn expand(modules: &mut BTreeMap<ModulePath, Vec<Item>>) {
    let mut bodies = BTreeMap::new();
    for item in modules.values().flatten() {
        if let Item::Macro(ItemMacro {
            ident: Some(name),
            mac,
            ..
        }) = item
        {
            bodies.insert(name.to_string(), split_rules(&mac.tokens).remove(0).1);
        }
    }
    for items in modules.values_mut() {
        let defined = items.iter().map(|item| match item {
            Item::Macro(call) if call.ident.is_none() => expand_call(&call.mac, &bodies),
            Item::Struct(spec) => parse(define_custom_resource(spec).unwrap_or_default()),
            _ => Vec::new(),
        });
        let defined: Vec<Item> = defined.flatten().collect();
        items.extend(defined);
    }
}

/// Returns the pattern and the body of each rule of a `macro_rules!`.
pub(super) fn split_rules(definition: &TokenStream) -> Vec<(TokenStream, TokenStream)> {
    let groups = definition.clone().into_iter().filter_map(|token| match token {
        TokenTree::Group(group) => Some(group.stream()),
        _ => None,
    });
    let groups: Vec<_> = groups.collect();
    groups
        .chunks(2)
        .map(|rule| (rule[0].clone(), rule[1].clone()))
        .collect()
}

fn parse(tokens: TokenStream) -> Vec<Item> {
    let file = syn::parse2::<syn::File>(tokens.clone());
    file.unwrap_or_else(|error| panic!("{error} in: {tokens}")).items
}

fn expand_call(call: &syn::Macro, bodies: &BTreeMap<String, TokenStream>) -> Vec<Item> {
    let (name, input) = (call.path.segments.last().unwrap().ident.to_string(), &call.tokens);
    let transcribe = |subject: &Ident| parse(substitute(bodies[&name].clone(), subject));
    match name.as_str() {
        "pin_project" => parse(input.clone()),
        // Defines one private constant.
        "checks" => Vec::new(),
        "impl_layer" => transcribe(&syn::parse2::<syn::Path>(input.clone()).unwrap().segments[0].ident),
        "named_enum" => {
            let written: syn::ItemEnum = syn::parse2(input.clone()).unwrap();
            let mut items = transcribe(&written.ident);
            items[0] = Item::Enum(written);
            items
        }
        "define_metrics" => {
            let mut items = transcribe(&format_ident!("Metrics"));
            let Item::Struct(ItemStruct {
                fields: syn::Fields::Named(fields),
                ..
            }) = &mut items[0]
            else {
                panic!("define_metrics! must begin with its struct");
            };
            let rows = split_at(input.clone(), ';');
            let columns = rows.into_iter().map(|row| split_at(row, '=').remove(0));
            fields.named.extend(
                syn::parse2::<syn::FieldsNamed>(quote!({ #(#columns),* }))
                    .unwrap()
                    .named,
            );
            items
        }
        _ => panic!("add the items that {name}! defines to e2e/structure/src/offered/macros.rs"),
    }
}

pub(super) fn split_at(tokens: TokenStream, separator: char) -> Vec<TokenStream> {
    let tokens: Vec<_> = tokens.into_iter().collect();
    let parts = tokens.split(|token| matches!(token, TokenTree::Punct(mark) if mark.as_char() == separator));
    parts
        .filter(|part| !part.is_empty())
        .map(|part| part.iter().cloned().collect())
        .collect()
}

/// Returns a macro's body with `subject` for `$name`, and with each repetition taken zero times.
fn substitute(body: TokenStream, subject: &Ident) -> TokenStream {
    let (mut output, mut tokens) = (TokenStream::new(), body.into_iter());
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Group(group) => {
                Group::new(group.delimiter(), substitute(group.stream(), subject)).to_tokens(&mut output);
            }
            TokenTree::Punct(mark) if mark.as_char() == '$' => match tokens.next().unwrap() {
                TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis => {
                    tokens.find(|token| ["*", "+", "?"].contains(&token.to_string().as_str()));
                }
                TokenTree::Ident(variable) if variable == "name" => subject.to_tokens(&mut output),
                TokenTree::Ident(variable) if variable == "vis" => {}
                other => other.to_tokens(&mut output),
            },
            other => other.to_tokens(&mut output),
        }
    }
    output
}

/// Returns the struct that kube derives from the spec of a custom resource.
fn define_custom_resource(spec: &ItemStruct) -> Option<TokenStream> {
    let settings: Vec<_> = list_arguments(&spec.attrs, "kube")
        .flat_map(|list| split_at(list, ','))
        .collect();
    let read = |key: &str| -> Vec<syn::Path> {
        let pairs = settings.iter().map(|setting| split_at(setting.clone(), '='));
        let values = pairs.filter(|pair| pair[0].to_string() == key);
        values
            .map(|pair| {
                syn::parse2::<syn::LitStr>(pair[1].clone())
                    .unwrap()
                    .parse()
                    .unwrap()
            })
            .collect()
    };
    let (kind, status, derives) = (read("kind").pop()?, read("status"), read("derive"));
    let (visibility, spec) = (&spec.vis, &spec.ident);
    Some(quote! {
        #[derive(#(#derives),*)]
        #visibility struct #kind { pub metadata: kube::core::ObjectMeta, pub spec: #spec, #(pub status: Option<#status>)* }
    })
}
