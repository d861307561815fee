//! All fleets of the clusters, and the result of a command that acts on many of them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::scene::{Found, Scene};
use crate::args::ClusterArgs;
use crate::cluster::connect;
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::out::print;
use crate::selection::select;
use crate::status::ask;
use crate::status::view::StatusView;
use crate::style::{INDENT, Style, printable, wrap};

/// Every fleet that was found.
pub(crate) struct Survey {
    /// By callsign.
    pub(crate) scenes: Vec<Scene>,
    /// Clusters that could not be asked, with the reason.
    pub(super) unreachable: Vec<(String, String)>,
    hints: Hints,
}

impl Survey {
    pub(crate) async fn of(args: &ClusterArgs) -> Self {
        let connections = connect(args).await;
        let answers = ask(&connections).await;
        let StatusView { mut fleets, unreachable, .. } = StatusView::new(&answers, Timestamp::now());
        // Again, because only one of the clusters may have the exact name.
        select(&mut fleets, args.fleet.as_ref(), |fleet| fleet.callsign.clone());
        let unreachable: Vec<_> = unreachable.into_iter().map(|one| (one.context, one.reason)).collect();
        let hints = Hints::new(args);
        let mut scenes = BTreeMap::new();
        for view in fleets {
            let (hints, unreachable) = (hints.of_fleet(Some(&view.callsign)), unreachable.clone());
            scenes.insert(view.callsign.clone(), Scene { view, found: Vec::new(), unreachable, hints });
        }
        for (answer, (_, cluster)) in answers.iter().zip(&connections) {
            let Ok(cluster) = cluster else { continue };
            for (object, _) in answer.objects.iter().flatten() {
                if let Some(scene) = scenes.get_mut(&object.fleet()) {
                    scene.found.push(Found::new(object, cluster, &scene.view.members));
                }
            }
        }
        Self { scenes: scenes.into_values().collect(), unreachable, hints }
    }

    /// Reads all fleets, and first names those whose database cannot commit.
    pub(super) async fn look(args: &ClusterArgs) -> Result<Self, Stop> {
        let survey = Self::of(args).await;
        for scene in &survey.scenes {
            if let Some(stopped) = scene.view.commits_stopped() {
                scene.say(&stopped.line(Some(&scene.view.callsign)))?;
            }
        }
        Ok(survey)
    }
}

/// The fleets for which a command failed, with the causes.
#[derive(Default)]
pub(super) struct Tally(BTreeMap<String, Vec<String>>);

impl Tally {
    pub(super) fn fail(&mut self, scene: &Scene, cause: &str) {
        self.0.entry(scene.view.callsign.clone()).or_default().push(scene.hints.complete(cause));
    }

    /// Unless the fleet has a cause already.
    pub(super) fn fail_once(&mut self, callsign: &str, cause: String) {
        self.0.entry(callsign.into()).or_insert_with(|| vec![cause]);
    }

    /// Prints `done`, or `failed` and every cause. A failed fleet outweighs an unreachable cluster in the exit code.
    pub(super) fn finish(self, survey: &Survey, done: &str, failed: &str) -> Result<Exit, Stop> {
        let line = |text: &str, first| wrap(text, first, INDENT, Style::detect().width) + "\n";
        for (context, reason) in &survey.unreachable {
            print(&line(&survey.hints.complete(&format!("{context}: UNREACHABLE: {reason}")), 0))?;
        }
        if self.0.is_empty() {
            print(&line(&survey.hints.complete(done), 0))?;
            return Ok(if survey.unreachable.is_empty() { Exit::Success } else { Exit::Unreachable });
        }
        print(&format!("\n{}:\n", printable(failed)))?;
        for (callsign, causes) in self.0 {
            causes
                .iter()
                .try_for_each(|cause| print(&format!("  {}", line(&format!("{callsign}: {cause}"), 2))))?;
        }
        Ok(Exit::Failure)
    }
}
