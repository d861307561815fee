//! Bugs that the simulator plants to test its checkers. Without the feature `planted-bugs`, none can be planted.

/// One rule reversed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "planted-bugs"), allow(unreachable_pub, reason = "only planted with the feature"))]
#[non_exhaustive]
pub enum PlantedBug {
    /// Commits stop waiting before the standby has left the set (E156).
    AloneBeforeRemoval,
    /// A lost standby stays in the set (E156).
    StandbyNeverRemoved,
    /// A standby joins the set before commits are seen to wait for it (E157).
    AddedBeforeWaiting,
    /// A standby joins the set before it has the earlier commits (E157).
    AddedWhileBehind,
    /// A leader promotes its copy before the old primary has left the set (E158).
    PromotedBeforeRemoval,
    /// A standby is not configured to wait (E159).
    StandbyDoesNotWait,
    /// A replaced primary is not halted, and its commits stop waiting (E159).
    OldPrimaryStopsWaiting,
    /// Every answer of a primary that keeps crashing resets its downtime (E162).
    AnswerResetsDowntime,
    /// A primary that has just restarted evicts the standby before that could reconnect (E163).
    EvictedAfterRestart,
    /// A restarted primary's log is not compared with the standby's (E164).
    LogsNotCompared,
}
