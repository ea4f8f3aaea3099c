"""What calls return. Fields have the names of those in the .proto files; sizes are in bytes."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Member:
    """An engine of the system."""

    rank: int
    uuid: str
    #: `host:port` of its server.
    addr: str
    #: In lower case: "joined", "stopped", "excluded", "adminexcluded", "errored", ...
    state: str
    #: Why it is in that state.
    info: str
    fault_domain: str
    fabric_uri: str
    incarnation: int
    last_update: str


@dataclass(frozen=True)
class Replicas:
    """The hosts of the management service, as one of them knows them."""

    #: Empty during an election.
    current_leader: str
    replicas: list[str]
    down_replicas: list[str]


@dataclass(frozen=True)
class Condition:
    """Something that is wrong. docs/health.md has the kinds."""

    kind: str
    #: "notice", "warning" or "error".
    severity: str
    subject: str
    detail: str
    remedy: str
    #: It has held for at least so long.
    age_ms: int
    ranks: list[int]
    #: `kind: subject` of the condition that explains it, or empty.
    cause: str


@dataclass(frozen=True)
class Health:
    """The state of the system as a whole."""

    #: "healthy", "warning" or "error".
    status: str
    #: The worst first.
    conditions: list[Condition]


@dataclass(frozen=True)
class Pool:
    """An entry of the list of pools."""

    uuid: str
    label: str
    #: "creating", "ready" or "destroying".
    state: str
    #: Ranks of the pool service.
    svc_reps: list[int]


@dataclass(frozen=True)
class CreatedPool:
    """A new pool."""

    uuid: str
    #: Ranks of the pool service.
    svc_reps: list[int]
    #: Ranks with storage.
    tgt_ranks: list[int]
    #: Of each tier, on a rank with the most targets.
    tier_bytes: list[int]


@dataclass(frozen=True)
class Tier:
    """Space of a tier: `total` and `free` of the pool; `min`, `max` and `mean` of what its targets have free."""

    #: "scm" or "nvme".
    media_type: str
    total: int
    free: int
    min: int
    max: int
    mean: int


@dataclass(frozen=True)
class Rebuild:
    """A pool's current or last rebuild."""

    #: "idle", "busy" or "done".
    state: str
    #: 0, or the DER_ number with which it has failed.
    status: int
    objects: int
    records: int
    degraded: bool
    #: Progress and estimated rest; 0 if unknown.
    done_permille: int
    remaining_s: int


@dataclass(frozen=True)
class TargetProblem:
    """Why a target has failed, or what its rebuild waits for."""

    rank: int
    target: int
    text: str


@dataclass(frozen=True)
class PoolInfo:
    """State and space of a pool."""

    uuid: str
    label: str
    #: "ready" or "targetsexcluded".
    state: str
    #: Of the pool map.
    version: int
    total_engines: int
    total_targets: int
    active_targets: int
    disabled_targets: int
    #: Targets in service that have not told their space, and are missing in `tier_stats`.
    unmeasured_targets: int
    #: Ranks of the pool service: the leader, and all.
    svc_ldr: int
    svc_reps: list[int]
    enabled_ranks: list[int]
    disabled_ranks: list[int]
    dead_ranks: list[int]
    tier_stats: list[Tier]
    rebuild: Rebuild
    problems: list[TargetProblem]


@dataclass(frozen=True)
class Acl:
    """A pool's access control list, with entries such as `A::joe@:rw`."""

    entries: list[str]
    owner_user: str
    owner_group: str
