//! What a member sees of its copy.

/// The part of the database object that Flagship writes. Each setting takes effect later, and independently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The copy takes writes.
    pub primary: bool,
    /// Its commits wait for the other copy.
    pub wait: bool,
}

/// The database object, and a probe that was made after reading it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Observation {
    /// The copy's id.
    pub id: u64,
    /// Counts Flagship's writes to the object.
    pub writes: u64,
    /// What the object says.
    pub settings: Settings,
    /// What the running database says.
    pub probe: Probe,
}

/// The answer of the running database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Probe {
    /// None, or one that was not understood.
    Unknown,
    /// It takes no writes.
    Standby,
    /// It takes writes, and perhaps streams them to the other copy.
    Primary(Option<Replication>),
}

/// The stream from a primary to the other copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replication {
    /// The end of the primary's log.
    pub written: u64,
    /// How much of it the standby has on disk.
    pub flushed: u64,
    /// Whether commits wait for the standby.
    pub synchronous: bool,
}

impl Observation {
    pub(crate) fn replication(&self) -> Option<Replication> {
        match self.probe {
            Probe::Primary(replication) => replication,
            Probe::Unknown | Probe::Standby => None,
        }
    }
}
