//! Parses the library crates of a checkout and resolves paths the way rustc does, without expanding macros.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use quote::ToTokens;
use syn::{Attribute, Item, ItemImpl, ItemMod, Type, UseTree, Visibility};

/// Bounds the chain of imports that is followed; glob imports may form cycles.
const MAX_DEPTH: usize = 16;

/// A module and a function may share a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Namespace {
    Type,
    Value,
}

/// Where an item is defined, private modules included.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ItemId {
    pub(super) path: String,
    pub(super) namespace: Namespace,
}

impl ItemId {
    pub(super) fn module(&self) -> &str {
        parent(&self.path)
    }
}

pub(super) struct Definition {
    /// `Verbatim` if a macro generates it.
    pub(super) item: Item,
    pub(super) public: bool,
}

#[derive(Debug)]
pub(super) enum Target {
    Local(ItemId),
    /// Defined outside the workspace.
    Foreign(String),
}

/// Public paths, each with its target.
type Exports = Vec<(String, Target)>;

struct Import {
    /// `None` for a glob.
    name: Option<String>,
    path: Vec<String>,
    public: bool,
}

#[derive(Default)]
pub(super) struct Workspace {
    pub(super) definitions: BTreeMap<ItemId, Definition>,
    /// Each with its module.
    pub(super) impls: Vec<(String, ItemImpl)>,
    /// Has an entry for every module.
    imports: BTreeMap<String, Vec<Import>>,
}

impl Workspace {
    /// Reads `crates/*/src/lib.rs` and their modules.
    pub(super) fn read(checkout: &Path) -> Self {
        let mut workspace = Self::default();
        for entry in fs::read_dir(checkout.join("crates")).unwrap() {
            let dir = entry.unwrap().path();
            let manifest = fs::read_to_string(dir.join("Cargo.toml")).unwrap();
            let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
            let (name, src) = (name.trim_matches('"').replace('-', "_"), dir.join("src"));
            workspace.add(&name, parse(&src.join("lib.rs")), &src, &src);
        }
        workspace.add_generated();
        workspace
    }

    /// `beside` is the directory of the file that holds the items; `below` that of the files of their submodules.
    fn add(&mut self, module: &str, items: Vec<Item>, beside: &Path, below: &Path) {
        self.imports.entry(module.to_owned()).or_default();
        for item in items {
            match &item {
                Item::Use(import) if is_shipped(&import.attrs) => {
                    let imports = self.imports.get_mut(module).unwrap();
                    flatten(&import.tree, &[], is_public(&import.vis), imports);
                }
                Item::Impl(block) if is_shipped(&block.attrs) => {
                    self.impls.push((module.to_owned(), block.clone()));
                }
                Item::Macro(call) if call.mac.path.is_ident("include") => {
                    let file = beside.join(call.mac.parse_body::<syn::LitStr>().unwrap().value());
                    self.add(module, parse(&file), beside, below);
                }
                Item::Mod(child) if is_shipped(&child.attrs) => self.add_module(module, child, beside, below),
                _ => {}
            }
            if let Some((name, namespace, public)) = declared(&item) {
                let id = ItemId { path: format!("{module}::{name}"), namespace };
                self.definitions.insert(id, Definition { item, public });
            }
        }
    }

    fn add_module(&mut self, module: &str, child: &ItemMod, beside: &Path, below: &Path) {
        let (path, below) = (format!("{module}::{}", child.ident), below.join(child.ident.to_string()));
        if let Some((_, items)) = &child.content {
            return self.add(&path, items.clone(), beside, &below);
        }
        if let Some(attribute) = child.attrs.iter().find(|attribute| attribute.path().is_ident("path")) {
            let name = attribute.meta.require_name_value().unwrap().value.to_token_stream().to_string();
            let file = beside.join(name.trim_matches('"'));
            let dir = file.parent().unwrap();
            return self.add(&path, parse(&file), dir, dir);
        }
        let file = Some(below.with_extension("rs")).filter(|file| file.exists());
        let file = file.unwrap_or_else(|| below.join("mod.rs"));
        self.add(&path, parse(&file), file.parent().unwrap(), &below);
    }

    /// A name that is re-exported from a module that neither defines nor imports it must come from a macro.
    fn add_generated(&mut self) {
        let mut generated = Vec::new();
        for (module, imports) in &self.imports {
            for import in imports.iter().filter(|import| import.public && import.name.is_some()) {
                let (name, source) = import.path.split_last().unwrap();
                let Some(Target::Local(source)) = self.resolve(module, source, Namespace::Type) else {
                    continue;
                };
                let is_unknown = |namespace| self.lookup(&source.path, name, namespace, 0).is_none();
                let is_imported = |other: &Import| other.name.as_ref() == Some(name);
                if self.imports.get(&source.path).is_some_and(|others| !others.iter().any(is_imported))
                    && is_unknown(Namespace::Type)
                    && is_unknown(Namespace::Value)
                {
                    generated.push(format!("{}::{name}", source.path));
                }
            }
        }
        for path in generated {
            let definition = Definition { item: Item::Verbatim(Default::default()), public: true };
            self.definitions.insert(ItemId { path, namespace: Namespace::Type }, definition);
        }
    }

    /// What `path` means in `module`.
    pub(super) fn resolve(&self, module: &str, path: &[String], namespace: Namespace) -> Option<Target> {
        self.resolve_at(module, path, namespace, 0)
    }

    fn resolve_at(
        &self,
        module: &str,
        path: &[String],
        namespace: Namespace,
        depth: usize,
    ) -> Option<Target> {
        let local = |path: &str| Target::Local(ItemId { path: path.to_owned(), namespace: Namespace::Type });
        let (name, prefix) = path.split_last()?;
        if prefix.is_empty() {
            return match name.as_str() {
                "crate" => module.split("::").next().map(local),
                "self" => Some(local(module)),
                "super" => Some(local(parent(module))),
                _ => self.lookup(module, name, namespace, depth).or_else(|| {
                    Some(if self.imports.contains_key(name) {
                        local(name)
                    } else {
                        Target::Foreign(name.clone())
                    })
                }),
            };
        }
        match self.resolve_at(module, prefix, Namespace::Type, depth)? {
            Target::Foreign(prefix) => Some(Target::Foreign(format!("{prefix}::{name}"))),
            Target::Local(id) if name == "super" => Some(local(id.module())),
            Target::Local(id) => self.lookup(&id.path, name, namespace, depth),
        }
    }

    /// Finds a name that the module defines or imports. An alias of a plain type name counts as an import.
    fn lookup(&self, module: &str, name: &str, namespace: Namespace, depth: usize) -> Option<Target> {
        let imports = self.imports.get(module).filter(|_| depth < MAX_DEPTH)?;
        let id = ItemId { path: format!("{module}::{name}"), namespace };
        if let Some(definition) = self.definitions.get(&id) {
            return match aliased(&definition.item) {
                Some(path) => self.resolve_at(module, &path, namespace, depth + 1),
                None => Some(Target::Local(id)),
            };
        }
        // `use tracing::tracing` imports a macro or a function, and must not hide the crate.
        let is_self_named = |import: &Import| namespace == Namespace::Type && import.path[0] == name;
        let named = imports.iter().filter(|import| import.name.as_deref() == Some(name));
        let mut named = named.filter(|import| !is_self_named(import));
        named.find_map(|import| self.resolve_at(module, &import.path, namespace, depth + 1)).or_else(|| {
            let mut globs = imports.iter().filter(|import| import.name.is_none() && import.path[0] != name);
            globs.find_map(|glob| match self.resolve_at(module, &glob.path, Namespace::Type, depth + 1)? {
                Target::Local(source) => self.lookup(&source.path, name, namespace, depth + 1),
                Target::Foreign(_) => None,
            })
        })
    }

    /// Every path that another crate can write.
    pub(super) fn exports(&self) -> Exports {
        let mut exports = Vec::new();
        for name in self.imports.keys().filter(|module| !module.contains("::")) {
            self.export(name, name, &mut exports);
        }
        exports
    }

    /// The paths that lead through a `#[doc(hidden)] pub mod internal`, and the others.
    pub(super) fn split_internal(&self, exports: Exports) -> (Exports, Exports) {
        let is_hidden = |target: &Target| match target {
            Target::Local(id) => {
                matches!(&self.definitions[id].item, Item::Mod(it) if is_doc_hidden(&it.attrs))
            }
            Target::Foreign(_) => false,
        };
        let modules =
            exports.iter().filter(|(path, target)| path.ends_with("::internal") && is_hidden(target));
        let modules: Vec<_> = modules.map(|(path, _)| path.clone()).collect();
        exports.into_iter().partition(|(path, _)| modules.iter().any(|module| is_within(path, module)))
    }

    fn export(&self, module: &str, public_path: &str, exports: &mut Exports) {
        let mut found = Vec::new();
        for (id, definition) in &self.definitions {
            if definition.public && id.module() == module {
                let name = &id.path[module.len() + 2..];
                found.extend(self.lookup(module, name, id.namespace, 0).map(|target| (name, target)));
            }
        }
        for import in self.imports[module].iter().filter(|import| import.public) {
            for namespace in [Namespace::Type, Namespace::Value] {
                match (&import.name, self.resolve(module, &import.path, namespace)) {
                    (Some(name), Some(target)) => found.push((name, target)),
                    (None, Some(Target::Local(source))) if self.imports.contains_key(&source.path) => {
                        let mut all = Vec::new();
                        self.export(&source.path, public_path, &mut all);
                        let own: Vec<_> =
                            self.names_in(module).map(|name| format!("{public_path}::{name}")).collect();
                        exports.extend(
                            all.into_iter().filter(|(path, _)| !own.iter().any(|own| is_within(path, own))),
                        );
                    }
                    _ => {}
                }
            }
        }
        for (name, target) in found {
            let path = format!("{public_path}::{name}");
            if let Target::Local(id) = &target {
                match self.definitions.get(id) {
                    Some(Definition { public: true, item: Item::Mod(_) }) => {
                        self.export(&id.path, &path, exports);
                    }
                    Some(Definition { public: true, .. }) => {}
                    _ => continue,
                }
            }
            exports.push((path, target));
        }
    }

    /// What the module defines or imports by name, and so hides from its glob imports.
    fn names_in(&self, module: &str) -> impl Iterator<Item = &str> {
        let defined = self.definitions.keys().filter(move |id| id.module() == module);
        let defined = defined.map(move |id| &id.path[module.len() + 2..]);
        defined.chain(self.imports[module].iter().filter_map(|import| import.name.as_deref()))
    }
}

fn is_within(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

fn is_doc_hidden(attributes: &[Attribute]) -> bool {
    let mut lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    lists.any(|list| list.path.is_ident("doc") && list.tokens.to_string() == "hidden")
}

fn parse(file: &Path) -> Vec<Item> {
    let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    syn::parse_file(&text).unwrap_or_else(|error| panic!("{}: {error}", file.display())).items
}

fn parent(path: &str) -> &str {
    path.rsplit_once("::").map_or("", |(parent, _)| parent)
}

pub(super) fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// Whether the item is in a build without tests and features.
pub(super) fn is_shipped(attributes: &[Attribute]) -> bool {
    attributes.iter().filter(|attribute| attribute.path().is_ident("cfg")).all(|attribute| {
        let condition = attribute.meta.require_list().unwrap().tokens.to_string();
        condition.starts_with("not") || !(condition.contains("test") || condition.contains("feature"))
    })
}

pub(super) fn segments(path: &syn::Path) -> Vec<String> {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

/// The name and namespace of an item, and whether it is `pub`.
fn declared(item: &Item) -> Option<(String, Namespace, bool)> {
    let (name, namespace, visibility, attributes) = match item {
        Item::Struct(item) => (&item.ident, Namespace::Type, &item.vis, &item.attrs),
        Item::Enum(item) => (&item.ident, Namespace::Type, &item.vis, &item.attrs),
        Item::Trait(item) => (&item.ident, Namespace::Type, &item.vis, &item.attrs),
        Item::Type(item) => (&item.ident, Namespace::Type, &item.vis, &item.attrs),
        Item::Mod(item) => (&item.ident, Namespace::Type, &item.vis, &item.attrs),
        Item::Fn(item) => (&item.sig.ident, Namespace::Value, &item.vis, &item.attrs),
        Item::Const(item) => (&item.ident, Namespace::Value, &item.vis, &item.attrs),
        Item::Static(item) => (&item.ident, Namespace::Value, &item.vis, &item.attrs),
        _ => return None,
    };
    is_shipped(attributes).then(|| (name.to_string(), namespace, is_public(visibility)))
}

/// `B` of `type A = B;`.
fn aliased(item: &Item) -> Option<Vec<String>> {
    let Item::Type(alias) = item else { return None };
    let Type::Path(target) = &*alias.ty else { return None };
    let is_plain = target.path.segments.iter().all(|segment| segment.arguments.is_none());
    (is_plain && target.qself.is_none() && alias.generics.params.is_empty()).then(|| segments(&target.path))
}

fn flatten(tree: &UseTree, prefix: &[String], public: bool, imports: &mut Vec<Import>) {
    let with = |ident: &syn::Ident| {
        if ident == "self" && !prefix.is_empty() {
            prefix.to_vec()
        } else {
            [prefix, &[ident.to_string()]].concat()
        }
    };
    match tree {
        UseTree::Path(step) => flatten(&step.tree, &with(&step.ident), public, imports),
        UseTree::Group(group) => group.items.iter().for_each(|tree| flatten(tree, prefix, public, imports)),
        UseTree::Glob(_) => imports.push(Import { name: None, path: prefix.to_vec(), public }),
        UseTree::Name(last) => {
            let path = with(&last.ident);
            imports.push(Import { name: path.last().cloned(), path, public });
        }
        UseTree::Rename(last) => {
            imports.push(Import { name: Some(last.rename.to_string()), path: with(&last.ident), public });
        }
    }
}
