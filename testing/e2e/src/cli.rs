//! The command line, run against both clusters.

use anyhow::{Result, bail, ensure};

use crate::World;

/// Runs a verb on both clusters, and shows what it says.
pub fn flagship(world: &World, args: &[&str]) -> Result<String> {
    let kubeconfig = world.kubeconfig().display().to_string();
    let clusters = ["--kubeconfig", &kubeconfig, "--context", "newyork", "--context", "sheffield"];
    eprintln!("$ flagship {}", args.join(" "));
    let said = world.fleet.flagship.run(&[args, &clusters[..]].concat());
    match &said {
        Ok(said) => eprintln!("{said}"),
        Err(error) => eprintln!("{error:#}"),
    }
    said
}

/// A verb that has to be refused with this.
pub fn refused(world: &World, args: &[&str], because: &str) -> Result<()> {
    match flagship(world, args) {
        Ok(said) => bail!("{args:?} was not refused: {said}"),
        Err(error) => {
            let said = format!("{error:#}");
            ensure!(said.contains(because), "{because:?} is not in: {said}");
            Ok(())
        }
    }
}
