//! Prints types and signatures so that the text changes only if the type does: paths are resolved to their public names,
//! generic parameters are numbered, and argument names are left out.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{FnArg, GenericParam, Generics, Item, ReturnType, Signature};

use super::modules::{ItemId, Namespace, Target, Workspace};

/// Stands for a type that other crates cannot reach.
pub(super) const PRIVATE: &str = "{private}";

/// The names that are in scope where a type is written.
#[derive(Clone)]
pub(super) struct Scope<'a> {
    workspace: &'a Workspace,
    names: &'a BTreeMap<ItemId, String>,
    module: &'a str,
    /// `Self` and the generic parameters.
    bound: BTreeMap<String, String>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(
        workspace: &'a Workspace,
        names: &'a BTreeMap<ItemId, String>,
        module: &'a str,
    ) -> Self {
        Self { workspace, names, module, bound: BTreeMap::new() }
    }

    pub(super) fn with_self(mut self, name: &str) -> Self {
        self.bound.insert("Self".into(), name.into());
        self
    }

    pub(super) fn with_generics(mut self, generics: &Generics) -> Self {
        for parameter in &generics.params {
            let number = self.bound.keys().filter(|name| *name != "Self").count();
            let (name, numbered) = match parameter {
                GenericParam::Lifetime(it) => (it.lifetime.to_string(), format!("'l{number}")),
                GenericParam::Type(it) => (it.ident.to_string(), format!("T{number}")),
                GenericParam::Const(it) => (it.ident.to_string(), format!("N{number}")),
            };
            self.bound.insert(name, numbered);
        }
        self
    }

    /// The parameters and their bounds.
    pub(super) fn generics(&self, generics: &Generics) -> String {
        let clause = generics.where_clause.as_ref().map(|clause| format!(" {}", self.print(&clause)));
        self.print(generics) + clause.unwrap_or_default().trim_end_matches(',')
    }

    pub(super) fn function(&self, signature: &Signature) -> String {
        let scope = self.clone().with_generics(&signature.generics);
        let argument = |argument: &FnArg| match argument {
            FnArg::Receiver(receiver) => {
                format!("self: {}", scope.clone().with_self("Self").print(&receiver.ty))
            }
            FnArg::Typed(typed) => scope.print(&typed.ty),
        };
        let arguments: Vec<_> = signature.inputs.iter().map(argument).collect();
        let output = match &signature.output {
            ReturnType::Default => String::new(),
            ReturnType::Type(_, output) => format!(" -> {}", scope.print(output)),
        };
        let keyword = if signature.asyncness.is_some() { "async fn" } else { "fn" };
        format!("{keyword}{}({}){output}", scope.generics(&signature.generics), arguments.join(", "))
    }

    pub(super) fn print(&self, syntax: &impl ToTokens) -> String {
        self.tokens(syntax.to_token_stream()).replace(", >", ">")
    }

    fn tokens(&self, tokens: TokenStream) -> String {
        let tokens: Vec<_> = tokens.into_iter().collect();
        let is =
            |at: usize, sign| matches!(tokens.get(at), Some(TokenTree::Punct(it)) if it.as_char() == sign);
        let (mut text, mut at) = (String::new(), 0);
        while let Some(token) = tokens.get(at) {
            at += 1;
            let word = match token {
                TokenTree::Ident(first) => {
                    let mut path = vec![first.to_string()];
                    while let (true, Some(TokenTree::Ident(next))) =
                        (is(at, ':') && is(at + 1, ':'), tokens.get(at + 2))
                    {
                        path.push(next.to_string());
                        at += 3;
                    }
                    // `Output` in `Future<Output = T>` is no path.
                    if is(at, '=') && !self.bound.contains_key(&path[0]) {
                        path.join("::")
                    } else {
                        self.path(&path)
                    }
                }
                TokenTree::Punct(sign) if sign.as_char() == '\'' => {
                    let lifetime = format!("'{}", tokens[at]);
                    at += 1;
                    self.bound.get(&lifetime).cloned().unwrap_or(lifetime)
                }
                TokenTree::Punct(sign) if sign.as_char() == ',' => ", ".into(),
                TokenTree::Group(group) => {
                    let inner = self.tokens(group.stream());
                    let inner = inner.trim_end_matches(", ");
                    if group.delimiter() == Delimiter::Bracket {
                        format!("[{inner}]")
                    } else {
                        format!("({inner})")
                    }
                }
                TokenTree::Punct(_) | TokenTree::Literal(_) => token.to_string(),
            };
            let is_word = |sign: char| sign.is_alphanumeric() || sign == '_';
            if text.ends_with(is_word) && word.starts_with(is_word) {
                text.push(' ');
            }
            text += &word;
        }
        text.trim_end().to_owned()
    }

    fn path(&self, path: &[String]) -> String {
        if let Some(bound) = self.bound.get(&path[0]) {
            return [std::slice::from_ref(bound), &path[1..]].concat().join("::");
        }
        let id = match self.workspace.resolve(self.module, path, Namespace::Type) {
            Some(Target::Local(id)) => id,
            Some(Target::Foreign(path)) => return path,
            // An associated item, or a constant in the length of an array.
            None => return format!("{}::{}", self.path(&path[..path.len() - 1]), path[path.len() - 1]),
        };
        match self.workspace.definitions.get(&id).map(|definition| &definition.item) {
            Some(Item::Type(alias)) if alias.generics.params.is_empty() => {
                Scope::new(self.workspace, self.names, id.module()).print(&alias.ty)
            }
            _ => self.names.get(&id).map_or(PRIVATE, String::as_str).to_owned(),
        }
    }
}
