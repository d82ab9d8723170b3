//! Writes types, bounds and signatures in one form, so that imports and private modules do not matter.

use proc_macro2::{Delimiter, Spacing, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{FnArg, GenericParam, Generics, Item, Signature, WherePredicate};

use super::names::{Crate, Target, describe};

/// The module in which names are read.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub source: &'a Crate,
    pub module: &'a [String],
}

impl<'a> Scope<'a> {
    /// Writes an own type by its name, a private alias by its meaning, and a foreign type by its full path.
    pub(super) fn spell(self, syntax: &impl ToTokens) -> String {
        self.spell_tokens(syntax.to_token_stream(), &mut Vec::new())
    }

    /// Lists the own types and traits that a piece of syntax names.
    pub(super) fn list_own(self, syntax: &impl ToTokens) -> Vec<&'a Item> {
        let mut own = Vec::new();
        self.spell_tokens(syntax.to_token_stream(), &mut own);
        own
    }

    fn spell_tokens(self, tokens: TokenStream, own: &mut Vec<&'a Item>) -> String {
        let tokens: Vec<_> = tokens.into_iter().collect();
        let (mut text, mut rest) = (String::new(), tokens.as_slice());
        while let [token, after @ ..] = rest {
            rest = after;
            let word = match token {
                TokenTree::Group(group) => {
                    let inner = self.spell_tokens(group.stream(), own);
                    let inner = inner.trim_end_matches(", ");
                    match group.delimiter() {
                        Delimiter::Parenthesis => format!("({inner})"),
                        Delimiter::Bracket => format!("[{inner}]"),
                        Delimiter::Brace | Delimiter::None => format!("{{{inner}}}"),
                    }
                }
                // A lifetime, a member of a type, or the name in `Output = T`.
                TokenTree::Ident(name)
                    if text.ends_with('\'') || text.ends_with("::") || is_mark(rest.first(), '=') =>
                {
                    name.to_string()
                }
                TokenTree::Ident(first) => {
                    let mut path = vec![first.to_string()];
                    while let [
                        TokenTree::Punct(colon),
                        second,
                        TokenTree::Ident(name),
                        after @ ..,
                    ] = rest
                        && (colon.as_char(), colon.spacing()) == (':', Spacing::Joint)
                        && is_mark(Some(second), ':')
                    {
                        path.push(name.to_string());
                        rest = after;
                    }
                    self.spell_path(&path, own)
                }
                TokenTree::Punct(mark) if mark.as_char() == ',' => ", ".to_owned(),
                other => other.to_string(),
            };
            let is_letter = |c: char| c.is_alphanumeric() || c == '_';
            if text.ends_with(is_letter) && word.starts_with(is_letter) {
                text.push(' ');
            }
            text.push_str(&word);
        }
        text.replace(", >", ">")
    }

    fn spell_path(self, path: &[String], own: &mut Vec<&'a Item>) -> String {
        for target in self.source.resolve(self.module, path) {
            match target {
                Target::Foreign(path) => return path.join("::"),
                Target::Item(module, item @ Item::Type(alias)) if !describe(item).1 => {
                    let meaning = Scope { module, ..self }.spell_tokens(alias.ty.to_token_stream(), own);
                    return format!("({meaning})");
                }
                Target::Item(_, Item::Fn(_)) | Target::Module(_) => {}
                Target::Item(_, item) => {
                    own.push(item);
                    return describe(item).2.unwrap().to_string();
                }
            }
        }
        path.join("::")
    }

    /// Writes the parameters that a user must give, as `<'a, K>`.
    pub(super) fn spell_parameters(self, generics: &Generics) -> String {
        let names = generics.params.iter().filter_map(|parameter| match parameter {
            GenericParam::Lifetime(parameter) => Some(parameter.lifetime.to_string()),
            GenericParam::Type(parameter) => parameter.default.is_none().then(|| parameter.ident.to_string()),
            GenericParam::Const(parameter) => parameter.default.is_none().then(|| self.spell(parameter)),
        });
        let names: Vec<_> = names.collect();
        match names.is_empty() {
            true => String::new(),
            false => format!("<{}>", names.join(", ")),
        }
    }

    /// Lists each bound as a demand, wherever it is written, and each default. `?Sized` is no demand but a promise.
    pub(super) fn list_bounds(self, generics: &Generics) -> Vec<String> {
        let mut facts = Vec::new();
        let mut add = |subject: &dyn ToTokens, bound: &dyn ToTokens| {
            let bound = self.spell(&bound);
            let mark = if bound.starts_with('?') { "" } else { "!" };
            facts.push(format!("{mark}{}: {bound}", self.spell(&subject)));
        };
        for parameter in generics.type_params() {
            parameter
                .bounds
                .iter()
                .for_each(|bound| add(&parameter.ident, bound));
        }
        for parameter in generics.lifetimes() {
            parameter
                .bounds
                .iter()
                .for_each(|bound| add(&parameter.lifetime, bound));
        }
        for predicate in generics.where_clause.iter().flat_map(|clause| &clause.predicates) {
            match predicate {
                WherePredicate::Type(one) => one.bounds.iter().for_each(|bound| add(&one.bounded_ty, bound)),
                WherePredicate::Lifetime(one) => {
                    one.bounds.iter().for_each(|bound| add(&one.lifetime, bound))
                }
                other => add(other, &quote!()),
            }
        }
        for (index, parameter) in generics.type_params().enumerate() {
            let default = parameter.default.iter();
            facts.extend(default.map(|default| format!("parameter {index} = {}", self.spell(default))));
        }
        facts
    }

    /// Lists the facts of a function. The names of its arguments are none of them.
    pub(super) fn list_signature(self, signature: &Signature) -> Vec<String> {
        let inputs = signature.inputs.iter().map(|input| match input {
            FnArg::Receiver(receiver) => format!("self: {}", self.spell(&receiver.ty)),
            FnArg::Typed(typed) => self.spell(&typed.ty),
        });
        let mut facts = self.list_bounds(&signature.generics);
        facts.push(format!(
            "{}fn{}({}){}",
            signature.asyncness.as_ref().map_or("", |_| "async "),
            self.spell_parameters(&signature.generics),
            inputs.collect::<Vec<_>>().join(", "),
            self.spell(&signature.output)
        ));
        facts.extend(signature.constness.as_ref().map(|_| "const".to_owned()));
        facts.extend(signature.unsafety.as_ref().map(|_| "!unsafe".to_owned()));
        facts
    }
}

fn is_mark(token: Option<&TokenTree>, wanted: char) -> bool {
    matches!(token, Some(TokenTree::Punct(mark)) if mark.as_char() == wanted)
}
