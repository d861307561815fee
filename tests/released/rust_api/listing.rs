//! The public API of a checkout as facts about public paths. A release's facts must stay true; new ones may be added.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

use syn::punctuated::Punctuated;
use syn::{
    Attribute, Fields, ImplItem, Item, ItemEnum, ItemImpl, ItemTrait, Signature, Token, TraitItem, Type,
};

use super::modules::{ItemId, Namespace, Target, Workspace, is_public, is_shipped, segments};
use super::signature::{PRIVATE, Scope};

/// Callers may construct it, match it without `..` or `_`, or implement it.
const EXHAUSTIVE: &str = "exhaustive";
/// A trait's item that has a default.
const PROVIDED: &str = "provided";
/// Begins the only fact of a second path to the same item.
const SAME_AS: &str = "= ";
/// In the name of a `pub` type without a public path, which callers reach only through fields and return values.
const UNNAMED: &str = "::_::";
const SEPARATOR: &str = " | ";
/// prost writes these before types of the prelude, and a frozen copy of a message need not.
const PRELUDE: [&str; 3] = ["::core::option::", "::prost::alloc::string::", "::prost::alloc::vec::"];

/// One line for each path: `PATH: FACT | FACT`. Fields are `Type.field`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Listing(BTreeMap<String, BTreeSet<String>>);

impl Listing {
    pub(super) fn parse(text: &str) -> Self {
        let entry = |line: &str| {
            let (path, facts) = line.split_once(": ").unwrap_or((line, ""));
            (
                path.to_owned(),
                facts.split(SEPARATOR).filter(|fact| !fact.is_empty()).map(without_prelude).collect(),
            )
        };
        Self(text.lines().map(entry).collect())
    }

    /// An item with several public paths is described under the one that `released` chose.
    pub(super) fn of(checkout: &Path, released: &Self) -> Self {
        let workspace = Workspace::read(checkout);
        let (internal, exports) = workspace.split_internal(workspace.exports());
        let names = names(&workspace, &exports, released);
        let unstable = internal.iter().filter_map(|(_, target)| match target {
            Target::Local(id) => names.get(id).map(String::as_str),
            Target::Foreign(_) => None,
        });
        let unstable: BTreeSet<_> =
            unstable.filter(|name| name.contains(UNNAMED) && !released.0.contains_key(*name)).collect();
        let mut listing = Self::default();
        for (path, target) in &exports {
            match target {
                Target::Local(id) if names[id] == *path => {}
                Target::Local(id) => listing.add(path, format!("{SAME_AS}{}", names[id])),
                Target::Foreign(foreign) => listing.add(path, format!("{SAME_AS}{foreign}")),
            }
        }
        for (id, name) in &names {
            let scope = Scope::new(&workspace, &names, id.module());
            listing.add_item(name, &workspace.definitions[id].item, scope);
        }
        for (module, block) in &workspace.impls {
            let name = |path: &syn::Path| match workspace.resolve(module, &segments(path), Namespace::Type)? {
                Target::Local(id) => names.get(&id).map(String::as_str),
                Target::Foreign(_) => None,
            };
            let own = if let Type::Path(own) = &*block.self_ty { name(&own.path) } else { None };
            listing.add_impl(own, block, Scope::new(&workspace, &names, module), &unstable);
        }
        listing.without_unreachable()
    }

    /// Drops the unnamed types that no public item leads to.
    fn without_unreachable(self) -> Self {
        let (mut unnamed, mut kept): (BTreeMap<_, _>, BTreeMap<_, _>) =
            self.0.into_iter().partition(|(path, _)| path.contains(UNNAMED));
        loop {
            let mentioned: BTreeSet<_> =
                kept.values().flatten().map(String::as_str).flat_map(paths_in).collect();
            let is_reached = |path: &String, _: &mut _| {
                let owner: Vec<_> = path.split('.').flat_map(|part| part.split("::")).take(3).collect();
                mentioned.contains(owner.join("::").as_str())
            };
            let reached: Vec<_> = unnamed.extract_if(.., is_reached).collect();
            if reached.is_empty() {
                return Self(kept);
            }
            kept.extend(reached);
        }
    }

    /// What `current` removed or retyped.
    pub(super) fn broken_by(&self, current: &Self) -> Vec<String> {
        let broken = |(path, facts): (&String, &BTreeSet<String>)| {
            let Some(now) = current.0.get(path) else { return Some(format!("{path} was removed")) };
            let (lost, gained) = (facts - now, now - facts);
            (!lost.is_empty())
                .then(|| format!("{path} lost [{}] and gained [{}]", join(&lost), join(&gained)))
        };
        self.0.iter().filter_map(broken).collect()
    }

    /// The fields, variants and required trait items that `current` added to exhaustive types, each with its type.
    /// Those that `accepted` has are left out.
    pub(super) fn extended_by<'a>(&self, current: &'a Self, accepted: &Self) -> Vec<(&'a str, &'a str)> {
        let is_known = |path| self.0.contains_key(path) || accepted.0.contains_key(path);
        let added = current.0.iter().filter(|(path, _)| !is_known(*path));
        let breaking = added.filter_map(|(path, facts)| {
            let (parent, name) = path.rsplit_once('.').or_else(|| path.rsplit_once("::"))?;
            let parent_facts = self.0.get(parent).filter(|facts| facts.contains(EXHAUSTIVE))?;
            let is = |facts: &BTreeSet<String>, kind| facts.iter().any(|fact| fact.starts_with(kind));
            let is_required = is(parent_facts, "trait") && !facts.contains(PROVIDED);
            (is(facts, "field") || is(facts, "variant") || is_required).then_some((parent, name))
        });
        breaking.collect()
    }

    fn add(&mut self, path: &str, fact: impl AsRef<str>) {
        self.0.entry(path.to_owned()).or_default().insert(without_prelude(fact.as_ref()));
    }

    fn add_item(&mut self, name: &str, item: &Item, scope: Scope) {
        self.0.entry(name.to_owned()).or_default();
        match item {
            Item::Struct(item) => {
                let scope = scope.with_generics(&item.generics).with_self(name);
                self.add(name, format!("struct{}", scope.generics(&item.generics)));
                let is_open = item.fields.iter().all(|field| is_public(&field.vis));
                if is_open && is_exhaustive(name, &item.attrs) {
                    self.add(name, EXHAUSTIVE);
                    self.add(name, shape(&item.fields));
                }
                self.add_fields(name, &item.fields, false, &scope);
                self.add_derives(name, &item.attrs);
            }
            Item::Enum(item) => {
                self.add_enum(name, item, &scope.with_generics(&item.generics).with_self(name));
            }
            Item::Trait(item) => self.add_trait(name, item, &scope.with_generics(&item.generics)),
            Item::Type(item) => {
                let scope = scope.with_generics(&item.generics);
                self.add(name, format!("type{} = {}", scope.generics(&item.generics), scope.print(&item.ty)));
            }
            Item::Fn(item) => self.add_function(name, &item.sig, &scope),
            Item::Const(item) => self.add(name, format!("const {}", scope.print(&item.ty))),
            Item::Static(item) => self.add(name, format!("static {}", scope.print(&item.ty))),
            _ => {}
        }
    }

    fn add_enum(&mut self, name: &str, item: &ItemEnum, scope: &Scope) {
        self.add(name, format!("enum{}", scope.generics(&item.generics)));
        if is_exhaustive(name, &item.attrs) {
            self.add(name, EXHAUSTIVE);
        }
        self.add_derives(name, &item.attrs);
        for variant in item.variants.iter().filter(|variant| is_shipped(&variant.attrs)) {
            let path = format!("{name}::{}", variant.ident);
            self.add(&path, format!("variant {}", shape(&variant.fields)));
            if is_exhaustive(name, &variant.attrs) {
                self.add(&path, EXHAUSTIVE);
            }
            self.add_fields(&path, &variant.fields, true, scope);
            // thiserror's.
            for source in variant.fields.iter().filter(|field| has(&field.attrs, "from")) {
                self.add(name, format!("impl From<{}>", scope.print(&source.ty)));
            }
        }
    }

    fn add_fields(&mut self, parent: &str, fields: &Fields, all_public: bool, scope: &Scope) {
        for (position, field) in fields.iter().enumerate() {
            if (all_public || is_public(&field.vis)) && is_shipped(&field.attrs) {
                let name = field.ident.as_ref().map_or_else(|| position.to_string(), ToString::to_string);
                self.add(&format!("{parent}.{name}"), format!("field {}", scope.print(&field.ty)));
            }
        }
    }

    fn add_derives(&mut self, name: &str, attributes: &[Attribute]) {
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("derive")) {
            for path in
                attribute.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated).unwrap()
            {
                let derived = segments(&path).pop().unwrap();
                if derived == "Error" {
                    self.add(name, "impl Display");
                }
                self.add(name, format!("impl {derived}"));
            }
        }
    }

    fn add_trait(&mut self, name: &str, item: &ItemTrait, scope: &Scope) {
        self.add(
            name,
            format!("trait{}: {}", scope.generics(&item.generics), scope.print(&item.supertraits))
                .trim_end_matches(": "),
        );
        self.add(name, EXHAUSTIVE);
        if has(&item.attrs, "async_trait") {
            self.add(name, "async_trait");
        }
        for member in &item.items {
            let (ident, fact, provided, attributes) = match member {
                TraitItem::Fn(it) => {
                    (&it.sig.ident, scope.function(&it.sig), it.default.is_some(), &it.attrs)
                }
                TraitItem::Const(it) => {
                    (&it.ident, format!("const {}", scope.print(&it.ty)), it.default.is_some(), &it.attrs)
                }
                TraitItem::Type(it) => {
                    (&it.ident, format!("type({})", scope.print(&it.bounds)), false, &it.attrs)
                }
                _ => continue,
            };
            if is_shipped(attributes) {
                let path = format!("{name}::{ident}");
                self.add(&path, fact);
                if provided {
                    self.add(&path, PROVIDED);
                }
            }
        }
    }

    fn add_function(&mut self, path: &str, signature: &Signature, scope: &Scope) {
        self.add(path, scope.function(signature));
        if signature.constness.is_some() {
            self.add(path, "const");
        }
    }

    /// `own` is the public name of the implementing type, if it has one. `unstable` has the types that callers can name
    /// only through an `internal` module.
    fn add_impl(&mut self, own: Option<&str>, block: &ItemImpl, scope: Scope, unstable: &BTreeSet<&str>) {
        let scope = scope.with_generics(&block.generics);
        let self_type = scope.print(&block.self_ty);
        let (scope, generics) = (scope.clone().with_self(&self_type), scope.generics(&block.generics));
        let Some((_, implemented, _)) = &block.trait_ else {
            let Some(own) = own else { return };
            for member in &block.items {
                match member {
                    ImplItem::Fn(it) if is_public(&it.vis) && is_shipped(&it.attrs) => {
                        let path = format!("{own}::{}", it.sig.ident);
                        self.add_function(&path, &it.sig, &scope);
                        if self_type != own {
                            self.add(&path, format!("in impl{generics} {self_type}"));
                        }
                    }
                    ImplItem::Const(it) if is_public(&it.vis) && is_shipped(&it.attrs) => {
                        self.add(&format!("{own}::{}", it.ident), format!("const {}", scope.print(&it.ty)));
                    }
                    _ => {}
                }
            }
            return;
        };
        let implemented = scope.print(implemented);
        // A foreign trait goes by its last segment, as in a derive.
        let (path, arguments) = implemented.split_at(implemented.find('<').unwrap_or(implemented.len()));
        let path = if self.0.contains_key(path) { path } else { path.rsplit("::").next().unwrap() };
        let mut fact = format!("impl{generics} {path}{arguments}");
        if own != Some(&self_type) {
            fact += &format!(" for {self_type}");
        }
        for member in &block.items {
            if let ImplItem::Type(it) = member {
                fact += &format!(", {} = {}", it.ident, scope.print(&it.ty));
            }
        }
        // `impl From<Ours> for String` belongs to `Ours`.
        let owner = own.or_else(|| paths_in(&fact).find(|word| self.0.contains_key(*word)));
        // A conversion from a successor does not make the successor public.
        let is_hidden = fact.contains(PRIVATE) || paths_in(&fact).any(|word| unstable.contains(word));
        if let Some(owner) = owner.filter(|_| !is_hidden) {
            self.add(owner, &fact);
        }
    }
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(path, facts)| {
            if facts.is_empty() { writeln!(f, "{path}") } else { writeln!(f, "{path}: {}", join(facts)) }
        })
    }
}

/// One name for each public item.
fn names(
    workspace: &Workspace,
    exports: &[(String, Target)],
    released: &Listing,
) -> BTreeMap<ItemId, String> {
    let is_described = |path: &str| {
        released.0.get(path).is_some_and(|facts| !facts.iter().any(|fact| fact.starts_with(SAME_AS)))
    };
    let mut names = BTreeMap::new();
    for (id, definition) in workspace.definitions.iter().filter(|(_, definition)| definition.public) {
        let (krate, name) = (id.path.split("::").next().unwrap(), id.path.rsplit("::").next().unwrap());
        let is_this = |target: &Target| matches!(target, Target::Local(other) if other == id);
        let paths = exports.iter().filter(|(_, target)| is_this(target)).map(|(path, _)| path.clone());
        let is_type = matches!(definition.item, Item::Struct(_) | Item::Enum(_) | Item::Trait(_));
        let unnamed = is_type.then(|| format!("{krate}{UNNAMED}{name}"));
        let best = paths.chain(unnamed).min_by_key(|path| {
            let is_at_home = path.starts_with(krate) && path.ends_with(name);
            (!is_described(path), path.contains(UNNAMED), !is_at_home, path.len(), path.clone())
        });
        names.extend(best.map(|path| (id.clone(), path)));
    }
    names
}

fn has(attributes: &[Attribute], name: &str) -> bool {
    attributes.iter().any(|attribute| attribute.path().segments.last().is_some_and(|last| last.ident == name))
}

/// Nobody can construct or match a type that has no name.
fn is_exhaustive(name: &str, attributes: &[Attribute]) -> bool {
    !name.contains(UNNAMED) && !has(attributes, "non_exhaustive")
}

fn without_prelude(fact: &str) -> String {
    PRELUDE.iter().fold(fact.to_owned(), |fact, module| fact.replace(module, ""))
}

fn paths_in(fact: &str) -> impl Iterator<Item = &str> {
    fact.split(|sign: char| !(sign.is_alphanumeric() || "_:".contains(sign)))
}

fn shape(fields: &Fields) -> String {
    match fields {
        Fields::Named(_) => "{}".into(),
        Fields::Unnamed(fields) => format!("({})", vec!["_"; fields.unnamed.len()].join(", ")),
        Fields::Unit => "unit".into(),
    }
}

fn join(facts: &BTreeSet<String>) -> String {
    facts.iter().map(String::as_str).collect::<Vec<_>>().join(SEPARATOR)
}
