//! Health conditions, as engines, servers and dmg make them. docs/health.md describes each kind.

pub use crate::ctl::HealthCondition as Condition;
pub use crate::ctl::health_condition::Severity;

macro_rules! kinds {
    ($($kind:ident = $name:literal,)*) => {
        /// What a condition is about.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Kind {
            $(#[doc = $name] $kind,)*
        }

        impl Kind {
            /// All of them.
            pub const ALL: &[Kind] = &[$(Kind::$kind,)*];

            /// Its name in messages, JSON and metrics.
            pub fn name(self) -> &'static str {
                match self { $(Kind::$kind => $name,)* }
            }
        }
    };
}

kinds! {
    HostDown = "host_down",
    RankDown = "rank_down",
    Device = "device",
    Target = "target",
    TargetsOut = "targets_out",
    Degraded = "degraded",
    TooWide = "too_wide",
    Rebuild = "rebuild",
    RebuildStuck = "rebuild_stuck",
    Unrepaired = "unrepaired",
    Unclean = "unclean",
    DataLost = "data_lost",
    PoolState = "pool_state",
    PoolSpace = "pool_space",
    ServiceSpace = "service_space",
    ControlDisk = "control_disk",
    ServiceQuorum = "service_quorum",
    ServiceReplica = "service_replica",
    ManagementQuorum = "ms_quorum",
    ManagementReplica = "ms_replica",
    Clock = "clock",
    Link = "link",
    ReadLease = "read_lease",
    Stall = "stall",
    Flapping = "flapping",
    Placement = "placement",
    SelfHeal = "self_heal",
    Crash = "crash",
    RefusedWrites = "refused_writes",
    Timeouts = "timeouts",
    Descriptors = "descriptors",
    SlowDevice = "slow_device",
    Port = "port",
    Frozen = "frozen",
    Operation = "operation_failed",
    Version = "version",
    Certificate = "certificate",
    Log = "log",
    Checker = "checker",
    Unknown = "unknown",
}

impl Kind {
    /// A condition of this kind that has just been found.
    pub fn found(
        self,
        severity: Severity,
        subject: &str,
        detail: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Condition {
        let (kind, subject) = (self.name().to_owned(), subject.to_owned());
        Condition {
            kind,
            severity: severity.into(),
            subject,
            detail: detail.into(),
            remedy: remedy.into(),
            ..Condition::default()
        }
    }
}

impl Severity {
    /// Its name in JSON and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Notice => "notice",
            Severity::Warning => "warning",
            Severity::Error => "error",
        }
    }

    /// The worst among some conditions.
    pub fn worst(conditions: &[Condition]) -> Severity {
        conditions.iter().map(Condition::severity).max().unwrap_or(Severity::Notice)
    }

    /// The status of a system that has nothing worse.
    pub fn status(self) -> &'static str {
        if self == Severity::Notice { "healthy" } else { self.name() }
    }
}

/// The condition of a daemon whose log has dropped so many lines.
pub fn of_log(subject: &str, lost_lines: u64) -> Option<Condition> {
    let detail = format!("{lost_lines} lines could not be written to the log");
    (lost_lines > 0).then(|| Kind::Log.found(Severity::Warning, subject, detail, "free or repair the disk of the log"))
}

impl Condition {
    /// Whether it is of a kind.
    pub fn is(&self, kind: Kind) -> bool {
        self.kind == kind.name()
    }

    /// Its kind and subject, as `cause` names them.
    pub fn title(&self) -> String {
        format!("{}: {}", self.kind, self.subject)
    }

    /// With the ranks whose fault it is, or follows from.
    #[must_use]
    pub fn of_ranks(self, ranks: impl IntoIterator<Item = u32>) -> Condition {
        Condition { ranks: std::collections::BTreeSet::from_iter(ranks).into_iter().collect(), ..self }
    }
}
