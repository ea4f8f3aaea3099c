"""The calls of the management API.

A change names its pool by UUID, which a label is resolved to first: a repeated request must not hit another pool that has taken the label
meanwhile, nor miss one that it has renamed itself.
"""

from __future__ import annotations

import contextlib
import functools
import grp
import os
import pwd
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID, uuid4

from ._certificates import Certificates, stamps
from ._config import Config, load_config
from ._errors import ControlError, NotFoundError, failure
from ._messages import MESSAGES, convert, encode
from ._properties import decode_properties, encode_properties, number_of
from ._results import Acl, Condition, CreatedPool, Health, Member, Pool, PoolInfo, Replicas
from ._search import Method, Search
from ._slots import REQUESTS_MAX, Slots
from ._tables import PROPERTIES, Code
from ._uuids import as_uuid

TIMEOUT_S = 5 * 60.0
CREATE_TIMEOUT_S = 30 * 60.0
#: gRPC takes a longer timeout, such as infinity, for one that has passed.
TIMEOUT_MAX_S = 365 * 86_400.0
#: Space, rebuild, and the enabled, disabled and dead ranks.
QUERY_MASK = 0x1F
_SEVERITIES = ("error", "warning", "notice")


def _mgmt(name: str, request: str, reply: str, **how: Any) -> Method:
    return Method(f"/mgmt.MgmtSvc/{name}", f"mgmt.{request}", f"mgmt.{reply}", **how)


# Longer than a server waits for the replicas, and then for the other hosts.
_HEALTH = Method("/ctl.CtlSvc/SystemHealth", "ctl.HealthReq", "ctl.SystemHealthResp", any_host=True, attempt_timeout_s=12)
_LEADER = _mgmt("LeaderQuery", "LeaderQueryReq", "LeaderQueryResp", any_host=True)
_MEMBERS = _mgmt("SystemQuery", "SystemQueryReq", "SystemQueryResp")
_LIST = _mgmt("ListPools", "ListPoolsReq", "ListPoolsResp")
_QUERY = _mgmt("PoolQuery", "PoolQueryReq", "PoolQueryResp")
_CREATE = _mgmt("PoolCreate", "PoolCreateReq", "PoolCreateResp", changes=True, waits_for_undo=True)
_DESTROY = _mgmt("PoolDestroy", "PoolDestroyReq", "PoolDestroyResp", changes=True)
_GET_PROPERTIES = _mgmt("PoolGetProp", "PoolGetPropReq", "PoolGetPropResp")
_SET_PROPERTIES = _mgmt("PoolSetProp", "PoolSetPropReq", "PoolSetPropResp", changes=True)
_GET_ACL = _mgmt("PoolGetACL", "GetACLReq", "ACLResp")
_OVERWRITE_ACL = _mgmt("PoolOverwriteACL", "ModifyACLReq", "ACLResp", changes=True)
_UPDATE_ACL = _mgmt("PoolUpdateACL", "ModifyACLReq", "ACLResp", changes=True)
_DELETE_ACL = _mgmt("PoolDeleteACL", "DeleteACLReq", "ACLResp", changes=True)


class Client:
    """Manages the system of `config`; without, that which dmg would manage.

    Threads may share it, and it holds no connection between calls. `pool` is a label or a UUID. `timeout_s` bounds a whole call. Failures
    are `ControlError`s.
    """

    def __init__(self, config: Config | None = None) -> None:
        self._config = config or load_config()
        #: The last leader first.
        self._hosts = self._config.hosts()
        self._lock = threading.Lock()
        self._slots = Slots()
        self._stamps = [] if self._config.allow_insecure else stamps(self._config)
        self._certificates = None if self._config.allow_insecure else Certificates(self._config)

    def query_system(self, ranks: Iterable[int] = (), *, timeout_s: float = TIMEOUT_S) -> list[Member]:
        """The members with these ranks, or all."""
        reply = self._call(_MEMBERS, _deadline(timeout_s), ranks=",".join(map(str, ranks)))
        if reply.absentranks:
            raise failure(Code.NONEXIST, f"ranks {reply.absentranks} are not in the system; a query without ranks lists all")
        return [convert(member, Member) for member in reply.members]

    def query_leader(self, *, timeout_s: float = TIMEOUT_S) -> Replicas:
        """The leader and the replicas of the management service. It needs no quorum."""
        reply = self._call(_LEADER, _deadline(timeout_s))
        return convert(reply, Replicas, down_replicas=list(reply.DownReplicas))

    def health(self, *, timeout_s: float = TIMEOUT_S) -> Health:
        """What is wrong with the system and with this client's certificates. It needs no leader, but one server that answers."""
        conditions = [convert(it, Condition) for it in self._call(_HEALTH, _deadline(timeout_s)).conditions]
        conditions += self._certificates.expiring() if self._certificates else []
        conditions.sort(key=lambda it: ([it.severity != severity for severity in _SEVERITIES], it.kind))
        worst = conditions[0].severity if conditions else "notice"
        return Health("healthy" if worst == "notice" else worst, conditions)

    def create_pool(
        self,
        label: str,
        *,
        total_bytes: int = 0,
        tier_ratio: Sequence[float] = (),
        tier_bytes: Sequence[int] = (),
        ranks: Sequence[int] = (),
        num_ranks: int = 0,
        num_svc_reps: int = 0,
        mem_ratio: float = 0.0,
        user: str = "",
        group: str = "",
        acl: Sequence[str] = (),
        properties: Mapping[str, int | str] | None = None,
        uuid: str | UUID = "",
        timeout_s: float = CREATE_TIMEOUT_S,
    ) -> CreatedPool:
        """Creates a pool.

        Its size is `total_bytes`, which `tier_ratio` may divide, as in (0.06, 0.94); or `tier_bytes`, of each tier on each rank. It is on
        `ranks`, on `num_ranks` ranks, or on all. `mem_ratio` is the fraction of metadata in memory, with metadata on SSD. `user` and
        `group` default to those of this process. With a `uuid` of the caller's, the call can be repeated: it returns the pool that has it.
        """
        if bool(total_bytes) == bool(tier_bytes) or (tier_ratio and tier_bytes):
            raise failure(Code.INVAL, f"pool {label}: give either a total size, with or without a tier ratio, or the bytes of each tier")
        if ranks and num_ranks:
            raise failure(Code.INVAL, f"pool {label}: ranks and their number exclude each other; give one")
        if "label" in (properties or {}):
            raise failure(Code.INVAL, f"pool {label}: the label is an argument; take it out of the properties")
        identity = as_uuid(uuid) if uuid else str(uuid4())
        if not identity:
            raise failure(Code.INVAL, f'pool {label}: "{uuid}" is not a UUID; give one, or none')
        create = functools.partial(
            self._call,
            _CREATE,
            _deadline(timeout_s),
            user=_principal(user or _own_user()),
            user_group=_principal(group or _own_group()),
            acl=_texts(acl),
            properties=encode_properties({**(properties or {}), "label": label}),
            total_bytes=total_bytes,
            tier_ratio=tier_ratio,
            tier_bytes=tier_bytes,
            ranks=ranks,
            num_ranks=num_ranks,
            num_svc_reps=num_svc_reps,
            mem_ratio=mem_ratio,
        )
        try:
            reply = create(uuid=identity)
        except ControlError as error:
            if uuid or error.code != Code.BUSY:
                raise
            # An interrupted attempt has left the UUID on ranks that are down.
            identity = str(uuid4())
            reply = create(uuid=identity)
        return convert(reply, CreatedPool, uuid=identity)

    def list_pools(self, *, timeout_s: float = TIMEOUT_S) -> list[Pool]:
        """All pools, as the management service knows them."""
        return [convert(pool, Pool) for pool in self._call(_LIST, _deadline(timeout_s)).pools]

    def query_pool(self, pool: str | UUID, *, timeout_s: float = TIMEOUT_S) -> PoolInfo:
        """State and space of a pool."""
        return convert(self._call(_QUERY, _deadline(timeout_s), id=str(pool), query_mask=QUERY_MASK), PoolInfo)

    def destroy_pool(self, pool: str | UUID, *, recursive: bool = False, force: bool = False, timeout_s: float = TIMEOUT_S) -> None:
        """Destroys a pool: with `recursive` although it has containers, with `force` although it is in use."""
        deadline_s = _deadline(timeout_s)
        identity = self._resolve(pool, deadline_s)
        search = self._search(_DESTROY, id=identity, recursive=recursive, force=force)
        try:
            self._run(search, _DESTROY, identity, deadline_s)
        except NotFoundError:
            # It was there a moment ago. A leader that is deposed in the middle answers with a redirect, and its successor finishes.
            if search.attempts == 1 or any(it.uuid == identity for it in self._call(_LIST, deadline_s).pools):
                raise

    def get_pool_properties(self, pool: str | UUID, names: Iterable[str] = (), *, timeout_s: float = TIMEOUT_S) -> dict[str, int | str]:
        """These properties, or all, by the names of `dmg pool get-prop`."""
        wanted = [{"number": number_of(name)} for name in _texts(names) or PROPERTIES]
        return decode_properties(self._call(_GET_PROPERTIES, _deadline(timeout_s), id=str(pool), properties=wanted).properties)

    def set_pool_properties(self, pool: str | UUID, properties: Mapping[str, int | str], *, timeout_s: float = TIMEOUT_S) -> None:
        """Sets properties, as in {"reclaim": "disabled", "space_rb": 10}."""
        self._change(_SET_PROPERTIES, pool, timeout_s, properties=encode_properties(properties))

    def get_pool_acl(self, pool: str | UUID, *, timeout_s: float = TIMEOUT_S) -> Acl:
        """The access control list."""
        return convert(self._call(_GET_ACL, _deadline(timeout_s), id=str(pool)).acl, Acl)

    def overwrite_pool_acl(self, pool: str | UUID, entries: Iterable[str], *, timeout_s: float = TIMEOUT_S) -> Acl:
        """Replaces all entries, and returns the new list."""
        return convert(self._change(_OVERWRITE_ACL, pool, timeout_s, entries=_texts(entries)).acl, Acl)

    def update_pool_acl(self, pool: str | UUID, entries: Iterable[str], *, timeout_s: float = TIMEOUT_S) -> Acl:
        """Adds entries or replaces those of the same principals, and returns the new list."""
        return convert(self._change(_UPDATE_ACL, pool, timeout_s, entries=_texts(entries)).acl, Acl)

    def delete_pool_acl(self, pool: str | UUID, principal: str, *, timeout_s: float = TIMEOUT_S) -> Acl:
        """Removes the entry of `u:name@`, `g:name@`, `OWNER@`, `GROUP@` or `EVERYONE@`, and returns the new list."""
        deadline_s = _deadline(timeout_s)
        identity = self._resolve(pool, deadline_s)
        search = self._search(_DELETE_ACL, id=identity, principal=principal)
        try:
            return convert(self._run(search, _DELETE_ACL, identity, deadline_s).acl, Acl)
        except NotFoundError:
            if not search.was_cut_off:
                raise
        # The attempt whose reply was lost has removed it.
        try:
            return convert(self._call(_GET_ACL, deadline_s, id=identity).acl, Acl)
        except ControlError as error:
            raise failure(error.code, error.message, uncertain=True) from None

    def _change(self, method: Method, pool: str | UUID, timeout_s: float, **fields: Any) -> Any:
        deadline_s = _deadline(timeout_s)
        return self._call(method, deadline_s, id=self._resolve(pool, deadline_s), **fields)

    def _resolve(self, pool: str | UUID, deadline_s: float) -> str:
        """The UUID of a pool that exists."""
        identity = as_uuid(pool)
        for it in self._call(_LIST, deadline_s).pools:
            if it.uuid == identity or it.label == pool:
                return str(it.uuid)
        raise failure(Code.NONEXIST, f'pool "{pool}" doesn\'t exist in system "{self._config.name}"; `dmg pool list` shows the pools')

    def _call(self, method: Method, deadline_s: float, **fields: Any) -> Any:
        return self._run(self._search(method, **fields), method, fields.get("id", ""), deadline_s)

    def _search(self, method: Method, **fields: Any) -> Search:
        request = encode(method.request, {"sys": self._config.name, **fields})
        with self._lock:
            if self._certificates and (current := stamps(self._config)) != self._stamps:
                self._stamps = current
                # Somebody may be in the middle of replacing the files: the old ones serve until the new ones are good.
                with contextlib.suppress(ControlError):
                    self._certificates = Certificates(self._config)
            return Search(method, request, self._hosts, self._certificates)

    def _run(self, search: Search, method: Method, pool: str, deadline_s: float) -> Any:
        # Neither long creations nor a pool that stalls hold up other calls.
        key = (method, pool)
        try:
            search.connection = self._slots.acquire(key, deadline_s)
        except TimeoutError:
            reason = f"behind {REQUESTS_MAX} such requests of this client"
            raise failure(Code.TIMEDOUT, f"{method.path}: timed out ({reason}); check the servers, or allow more time") from None
        try:
            reply = MESSAGES[method.reply].FromString(search.run(deadline_s))
        finally:
            self._slots.release(key, search.connection)
        if not method.any_host:
            with self._lock:
                self._hosts = list(dict.fromkeys([search.host, *search.hosts]))
        if getattr(reply, "status", 0):
            raise failure(reply.status, f"{search.host}: {method.path} has failed on the engines; see their logs")
        return reply


def _deadline(timeout_s: float) -> float:
    return time.monotonic() + min(timeout_s, TIMEOUT_MAX_S)


def _texts(texts: Iterable[str]) -> list[str]:
    return [texts] if isinstance(texts, str) else list(texts)


def _principal(name: str) -> str:
    return name if "@" in name else f"{name}@"


def _own_user() -> str:
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        raise failure(Code.NONEXIST, f"user id {os.geteuid()} has no name on this machine: name the pool's user") from None


def _own_group() -> str:
    try:
        return grp.getgrgid(os.getegid()).gr_name
    except KeyError:
        return str(os.getegid())
