// SPDX-License-Identifier: BSD-2-Clause-Patent

package daos

// #include <stdlib.h>
// #include "flat.h"
import "C"

import "unsafe"

// PoolConnectFlag says what a pool is connected for.
type PoolConnectFlag uint32

const (
	PoolConnectRO PoolConnectFlag = C.DAOS_PC_RO // for reading
	PoolConnectRW PoolConnectFlag = C.DAOS_PC_RW // for writing too
	PoolConnectEX PoolConnectFlag = C.DAOS_PC_EX // for writing, with nobody else connected
)

// Rank is the number of an engine in its system.
type Rank uint32

// PoolHandle is a connection to a pool.
type PoolHandle struct {
	handle C.daos_handle_t
}

// PoolID is what a pool is known by.
type PoolID struct {
	UUID string
	// Label is empty if the pool has none.
	Label string
}

// MediaType is a tier of storage.
type MediaType int

const (
	StorageMediaTypeScm  MediaType = C.DAOS_MEDIA_SCM  // memory, persistent or with its log on disks
	StorageMediaTypeNvme MediaType = C.DAOS_MEDIA_NVME // disks
)

// StorageUsage is the space of one tier of a pool, in bytes.
type StorageUsage struct {
	// MediaType is the tier.
	MediaType MediaType
	// Total and Free are of all targets together.
	Total, Free uint64
	// Min, Max and Mean are what is free on the fullest target, on the emptiest one, and on average.
	Min, Max, Mean uint64
}

// PoolInfo is the state of a pool.
type PoolInfo struct {
	UUID string
	// TotalTargets counts all targets, DisabledTargets those that are out of service.
	TotalTargets, DisabledTargets uint32
	// TotalEngines counts the pool's ranks.
	TotalEngines uint32
	// Version is that of the pool map: it grows whenever a target comes or goes.
	Version uint32
	// ServiceLeader leads the pool's service.
	ServiceLeader Rank
	// TierStats has the space of each tier.
	TierStats []StorageUsage
	// Rebuilding tells whether data is being moved to where it belongs.
	Rebuilding bool
}

// ListPools lists the pools of the system.
func ListPools() ([]PoolID, error) {
	const op = "list pools"
	var nr C.daos_size_t
	if err := call(op, "", func() C.int { return C.daos_mgmt_list_pools(nil, &nr, nil, nil) }); err != nil {
		return nil, err
	}
	for {
		if nr == 0 {
			return nil, nil
		}
		found := make([]C.daos_mgmt_pool_info_t, nr)
		rc := run(func() C.int {
			return C.daos_mgmt_list_pools(nil, &nr, &found[0], nil)
		})
		if rc == -C.DER_OVERFLOW {
			continue
		}
		if err := check(op, "", rc); err != nil {
			return nil, err
		}
		pools := make([]PoolID, nr)
		for i := range pools {
			pools[i] = PoolID{UUID: uuidText(found[i].mgpi_uuid), Label: C.GoString(found[i].mgpi_label)}
			C.free(unsafe.Pointer(found[i].mgpi_label))
			C.d_rank_list_free(found[i].mgpi_svc)
		}
		return pools, nil
	}
}

// PoolConnect connects to a pool by label or UUID; group is the name of the system, "" for the agent's.
//
// It fails with Nonexistent if there is no such pool, NoPermission if its access control list doesn't allow it, and
// Busy if somebody is connected exclusively.
func PoolConnect(pool, group string, flags PoolConnectFlag) (*PoolHandle, error) {
	const op = "connect to pool"
	name, err := text(pool)
	if err != nil {
		return nil, refuse(op, pool, InvalidInput)
	}
	system, err := text(group)
	if err != nil {
		return nil, refuse(op, pool, InvalidInput)
	}
	poh := new(PoolHandle)
	rc := run(func() C.int {
		return C.daos_pool_connect2(name, system, C.uint(flags), &poh.handle, nil, nil)
	})
	if err := check(op, pool, rc); err != nil {
		return nil, err
	}
	return poh, nil
}

// Disconnect ends the connection. It fails with Busy while a container is open through it.
func (poh *PoolHandle) Disconnect() error {
	return call("disconnect from pool", "", func() C.int { return C.daos_pool_disconnect(poh.handle, nil) })
}

// Info asks for the state of the pool, and all its targets for their space.
func (poh *PoolHandle) Info() (*PoolInfo, error) {
	var info C.daos_pool_info_t
	info.pi_bits = C.DPI_SPACE | C.DPI_REBUILD_STATUS
	if err := call("query pool", "", func() C.int {
		return C.daos_pool_query(poh.handle, nil, &info, nil, nil)
	}); err != nil {
		return nil, err
	}
	rebuild := &info.pi_rebuild_st
	// The state is in a union, which cgo shows as bytes.
	state := *(*int32)(unsafe.Pointer(&rebuild.anon0))
	told := &PoolInfo{
		UUID:            uuidText(info.pi_uuid),
		TotalTargets:    uint32(info.pi_ntargets),
		DisabledTargets: uint32(info.pi_ndisabled),
		TotalEngines:    uint32(info.pi_nnodes),
		Version:         uint32(info.pi_map_ver),
		ServiceLeader:   Rank(info.pi_leader),
		Rebuilding:      rebuild.rs_version != 0 && state == C.DRS_IN_PROGRESS,
	}
	space := &info.pi_space
	for tier := range space.ps_space.s_total {
		told.TierStats = append(told.TierStats, StorageUsage{
			MediaType: MediaType(tier),
			Total:     uint64(space.ps_space.s_total[tier]),
			Free:      uint64(space.ps_space.s_free[tier]),
			Min:       uint64(space.ps_free_min[tier]),
			Max:       uint64(space.ps_free_max[tier]),
			Mean:      uint64(space.ps_free_mean[tier]),
		})
	}
	return told, nil
}
