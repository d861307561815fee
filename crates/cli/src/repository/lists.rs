//! The two lists that are changed in files that exist. Whole lines come or go, so that all else stays as it was written,
//! and the result is parsed to see that it says what was meant.

use flagship_types::PeerAddress;
use serde_json::Value;

use super::contents::{Contents, Member};
use super::tree::{Tree, parse};
use super::{args, layout};
use crate::exit::Stop;

/// No mount is ever taken away: Flux might replace the daemon's pods before the member has left.
pub(super) fn mount_certificates(tree: &mut Tree, before: &Contents, after: &Contents) -> Result<(), Stop> {
    for member in after.members().difference(&before.members()) {
        if is_mounted(tree, member)? {
            continue;
        }
        let (path, item) = (layout::certificates(member.cluster), layout::mount(member));
        let mut wanted = tree.yaml(&path)?.as_array().cloned().unwrap_or_default();
        wanted.push(parse(&path, &item)?.remove(0)[0].take());
        let text = appended(&tree.text(&path)?.unwrap_or_default(), &item);
        if parse(&path, &text).ok() != Some(vec![wanted.into()]) {
            return Err(Stop::failure(format!(
                "cannot append to {path}: format it as a single YAML list with unindented dashes"
            )));
        }
        tree.set(&path, text);
    }
    Ok(())
}

/// Judged by where the files go, as the Secret and its keys may have been edited.
pub(super) fn is_mounted(tree: &Tree, member: &Member<'_>) -> Result<bool, Stop> {
    let (mounts, dir) = (tree.yaml(&layout::certificates(member.cluster))?, member.tls_dir() + "/");
    let lists = mounts
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|mount| mount["value"]["secret"]["items"].as_array());
    Ok(lists.flatten().filter_map(|file| file["path"].as_str()).any(|path| path.starts_with(&dir)))
}

fn appended(text: &str, lines: &str) -> String {
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { newline };
    [text, gap, &lines.replace('\n', newline)].concat()
}

/// Nobody is to dial a removed cluster: its address may go to a stranger.
pub(super) fn drop_addresses(tree: &mut Tree, before: &Contents, after: &Contents) -> Result<(), Stop> {
    for (_, gone) in before.clusters.iter().filter(|(name, _)| !after.clusters.contains_key(*name)) {
        for environment in &gone.environments {
            for (cluster, _) in after.serving(environment) {
                drop_address(
                    tree,
                    &format!("overlays/{cluster}/environments/{environment}/member.yaml"),
                    &gone.address,
                )?;
            }
        }
    }
    Ok(())
}

fn drop_address(tree: &mut Tree, path: &str, address: &PeerAddress) -> Result<(), Stop> {
    let is_it = |seed: &Value| seed.as_str().is_some_and(|seed| args::address(seed).as_ref() == Ok(address));
    let mut wanted = tree.yaml(path)?;
    let Some(seeds) = wanted["spec"]["fleet"].as_array().filter(|seeds| seeds.iter().any(is_it)) else {
        return Ok(());
    };
    let others: Vec<Value> = seeds.iter().filter(|seed| !is_it(seed)).cloned().collect();
    wanted["spec"]["fleet"] = if others.is_empty() { Value::Null } else { others.into() };
    let is_its_line =
        |line: &str| parse(path, line).is_ok_and(|lists| lists.iter().any(|list| is_it(&list[0])));
    let text: String = tree
        .text(path)?
        .unwrap_or_default()
        .split_inclusive('\n')
        .filter(|line| !is_its_line(line))
        .collect();
    if parse(path, &text).ok() != Some(vec![wanted]) {
        return Err(Stop::failure(format!(
            "cannot remove {address} from {path} because it is not on a line of its own: remove it from \
             spec.fleet by hand, and retry"
        )));
    }
    tree.set(path, text);
    Ok(())
}
