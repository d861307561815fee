//! Why objects are kept, and which kinds hold data.

use crate::model::object::{GroupKind, ObjectId};

/// Why an object stays in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stay {
    /// It holds data, or other objects live in it.
    Data,
    /// An annotation says so.
    Marked,
    /// Its deletion was asked for, and a finalizer or the API server keeps it. Nothing of it runs.
    Held,
}

impl Stay {
    const ALL: [Self; 3] = [Self::Data, Self::Marked, Self::Held];

    /// The word in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Data => "Data",
            Self::Marked => "Marked",
            Self::Held => "Held",
        }
    }

    /// Back from the status. A word of a later version means that somebody wanted it to stay.
    pub fn from_word(word: &str) -> Self {
        Self::ALL.into_iter().find(|stay| stay.as_str() == word).unwrap_or(Self::Marked)
    }
}

/// Claims, volumes and snapshots hold data. With a namespace go all claims in it, with a definition all objects of its
/// kind, those that others made among them.
pub(crate) const DATA: [(&str, &str); 8] = [
    ("", "PersistentVolumeClaim"),
    ("", "PersistentVolume"),
    ("", "Namespace"),
    ("apiextensions.k8s.io", "CustomResourceDefinition"),
    ("snapshot.storage.k8s.io", "VolumeSnapshot"),
    ("snapshot.storage.k8s.io", "VolumeSnapshotContent"),
    ("groupsnapshot.storage.k8s.io", "VolumeGroupSnapshot"),
    ("groupsnapshot.storage.k8s.io", "VolumeGroupSnapshotContent"),
];

pub(crate) fn holds_data(kind: &GroupKind) -> bool {
    DATA.contains(&(kind.group.as_str(), kind.kind.as_str()))
}

/// Whether one of these lives in that namespace or is of a kind of that definition: with either it would go, too.
pub(crate) fn shelters<'a>(id: &ObjectId, mut staying: impl Iterator<Item = &'a ObjectId>) -> bool {
    match (id.group.as_str(), id.kind.as_str()) {
        ("", "Namespace") => staying.any(|other| other.namespace == id.name),
        ("apiextensions.k8s.io", "CustomResourceDefinition") => {
            let group = id.name.split_once('.').map_or("", |(_, group)| group);
            staying.any(|other| other.group == group)
        }
        _ => false,
    }
}
