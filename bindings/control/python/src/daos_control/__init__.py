"""Client of the DAOS management API: system query and health, pools, properties and ACLs.

It does what dmg does, over gRPC and without libdaos. docs/management-api.md is its manual.
"""

from ._client import Client
from ._config import Config, load_config
from ._errors import (
    BusyError,
    CertificateError,
    ControlError,
    DeadlineError,
    ExistsError,
    InvalidError,
    NoPermissionError,
    NoSpaceError,
    NotFoundError,
    UnavailableError,
)
from ._results import Acl, Condition, CreatedPool, Health, Member, Pool, PoolInfo, Rebuild, Replicas, TargetProblem, Tier
from ._tables import Code

__all__ = [
    "Acl",
    "BusyError",
    "CertificateError",
    "Client",
    "Code",
    "Condition",
    "Config",
    "ControlError",
    "CreatedPool",
    "DeadlineError",
    "ExistsError",
    "Health",
    "InvalidError",
    "Member",
    "NoPermissionError",
    "NoSpaceError",
    "NotFoundError",
    "Pool",
    "PoolInfo",
    "Rebuild",
    "Replicas",
    "TargetProblem",
    "Tier",
    "UnavailableError",
    "load_config",
]
