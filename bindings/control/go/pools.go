// SPDX-License-Identifier: BSD-2-Clause-Patent

// Pools. A change names its pool by UUID, which a label is resolved to first: a repeated request must not hit another pool that has taken
// the label meanwhile, nor miss one that it has renamed itself.

package control

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/user"
	"regexp"
	"strconv"
	"strings"
)

// Space, rebuild, and the enabled, disabled and dead ranks.
const queryMask uint64 = 0x1f

const hyphenated = `[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`

var (
	listPools  = method{path: "/mgmt.MgmtSvc/ListPools", request: "mgmt.ListPoolsReq", reply: "mgmt.ListPoolsResp"}
	poolQuery  = method{path: "/mgmt.MgmtSvc/PoolQuery", request: "mgmt.PoolQueryReq", reply: "mgmt.PoolQueryResp"}
	poolCreate = method{path: "/mgmt.MgmtSvc/PoolCreate", request: "mgmt.PoolCreateReq", reply: "mgmt.PoolCreateResp", changes: true,
		waitsForUndo: true}
	poolDestroy = method{path: "/mgmt.MgmtSvc/PoolDestroy", request: "mgmt.PoolDestroyReq", reply: "mgmt.PoolDestroyResp", changes: true}

	// The forms that the server takes for a UUID rather than for a label, in lower case.
	uuidPattern = regexp.MustCompile(`^([0-9a-f]{32}|(urn:uuid:)?` + hyphenated + `|\{` + hyphenated + `\})$`)
)

// PoolSpec describes a pool to create. It needs a label, and either TotalBytes or TierBytes.
type PoolSpec struct {
	Label string `json:"label"`
	// TotalBytes is the size of all tiers on all ranks. TierRatio may divide it, as in {0.06, 0.94}.
	TotalBytes uint64    `json:"total_bytes"`
	TierRatio  []float64 `json:"tier_ratio"`
	// TierBytes is the size of each tier on each rank.
	TierBytes []uint64 `json:"tier_bytes"`
	// The pool is on Ranks, on NumRanks ranks, or on all.
	Ranks      []uint32 `json:"ranks"`
	NumRanks   uint32   `json:"num_ranks"`
	NumSvcReps uint32   `json:"num_svc_reps"`
	// MemRatio is the fraction of metadata in memory, with metadata on SSD.
	MemRatio float32 `json:"mem_ratio"`
	// User and Group default to those of this process.
	User       string     `json:"user"`
	Group      string     `json:"group"`
	ACL        []string   `json:"acl"`
	Properties Properties `json:"properties"`
	// With a UUID of the caller's, the call can be repeated: it returns the pool that has it.
	UUID string `json:"uuid"`
}

// CreatedPool is a new pool.
type CreatedPool struct {
	UUID string `json:"uuid"`
	// SvcReps are the ranks of the pool service, TgtRanks those with storage.
	SvcReps  []uint32 `json:"svc_reps"`
	TgtRanks []uint32 `json:"tgt_ranks"`
	// TierBytes is the size of each tier on a rank with the most targets.
	TierBytes []uint64 `json:"tier_bytes"`
}

// Pool is an entry of the list of pools.
type Pool struct {
	UUID  string `json:"uuid"`
	Label string `json:"label"`
	// State is creating, ready or destroying.
	State string `json:"state"`
	// SvcReps are the ranks of the pool service.
	SvcReps []uint32 `json:"svc_reps"`
}

// PoolInfo is the state and space of a pool.
type PoolInfo struct {
	UUID  string `json:"uuid"`
	Label string `json:"label"`
	// State is ready or targetsexcluded.
	State string `json:"state"`
	// Version is that of the pool map.
	Version         uint32 `json:"version"`
	TotalEngines    uint32 `json:"total_engines"`
	TotalTargets    uint32 `json:"total_targets"`
	ActiveTargets   uint32 `json:"active_targets"`
	DisabledTargets uint32 `json:"disabled_targets"`
	// UnmeasuredTargets are in service but have not told their space, and are missing in TierStats.
	UnmeasuredTargets uint32 `json:"unmeasured_targets"`
	// SvcLdr leads the pool service, which is on the ranks SvcReps.
	SvcLdr        uint32          `json:"svc_ldr"`
	SvcReps       []uint32        `json:"svc_reps"`
	EnabledRanks  []uint32        `json:"enabled_ranks"`
	DisabledRanks []uint32        `json:"disabled_ranks"`
	DeadRanks     []uint32        `json:"dead_ranks"`
	TierStats     []Tier          `json:"tier_stats"`
	Rebuild       Rebuild         `json:"rebuild"`
	Problems      []TargetProblem `json:"problems"`
}

// Tier is the space of a tier in bytes: Total and Free of the pool; Min, Max and Mean of what its targets have free.
type Tier struct {
	// MediaType is scm or nvme.
	MediaType string `json:"media_type"`
	Total     uint64 `json:"total"`
	Free      uint64 `json:"free"`
	Min       uint64 `json:"min"`
	Max       uint64 `json:"max"`
	Mean      uint64 `json:"mean"`
}

// Rebuild is a pool's current or last rebuild.
type Rebuild struct {
	// State is idle, busy or done.
	State string `json:"state"`
	// Status is 0, or the code with which it has failed.
	Status   Code   `json:"status"`
	Objects  uint64 `json:"objects"`
	Records  uint64 `json:"records"`
	Degraded bool   `json:"degraded"`
	// DonePermille and RemainingS are the progress and the estimated rest; 0 if unknown.
	DonePermille uint32 `json:"done_permille"`
	RemainingS   uint64 `json:"remaining_s"`
}

// TargetProblem says why a target has failed, or what its rebuild waits for.
type TargetProblem struct {
	Rank   uint32 `json:"rank"`
	Target uint32 `json:"target"`
	Text   string `json:"text"`
}

// DestroyOptions let a pool be destroyed although it has containers (Recursive), or is in use (Force).
type DestroyOptions struct {
	Recursive bool
	Force     bool
}

// CreatePool creates a pool.
func (c *Client) CreatePool(ctx context.Context, spec PoolSpec) (CreatedPool, error) {
	ctx, cancel := withDefaultTimeout(ctx, createTimeout)
	defer cancel()
	created, err := c.createPool(ctx, spec)
	// An interrupted attempt has left the UUID on ranks that are down.
	if spec.UUID == "" && errors.Is(err, DerBusy) {
		return c.createPool(ctx, spec)
	}
	return created, err
}

// createPool chooses a new UUID if spec has none.
func (c *Client) createPool(ctx context.Context, spec PoolSpec) (CreatedPool, error) {
	if err := spec.complete(); err != nil {
		return CreatedPool{}, err
	}
	properties, err := spec.Properties.encode()
	if err != nil {
		return CreatedPool{}, err
	}
	request := fields{
		"uuid":         spec.UUID,
		"user":         principal(spec.User),
		"user_group":   principal(spec.Group),
		"acl":          spec.ACL,
		"properties":   properties,
		"total_bytes":  spec.TotalBytes,
		"tier_ratio":   spec.TierRatio,
		"tier_bytes":   spec.TierBytes,
		"ranks":        spec.Ranks,
		"num_ranks":    spec.NumRanks,
		"num_svc_reps": spec.NumSvcReps,
		"mem_ratio":    spec.MemRatio,
	}
	created := CreatedPool{UUID: spec.UUID}
	if err := c.call(ctx, poolCreate, request, &created); err != nil {
		return CreatedPool{}, err
	}
	return created, nil
}

// ListPools returns all pools, as the management service knows them.
func (c *Client) ListPools(ctx context.Context) ([]Pool, error) {
	var reply struct {
		Pools []Pool `json:"pools"`
	}
	err := c.call(ctx, listPools, fields{}, &reply)
	return reply.Pools, err
}

// QueryPool returns the state and space of a pool.
func (c *Client) QueryPool(ctx context.Context, pool string) (PoolInfo, error) {
	var info PoolInfo
	err := c.call(ctx, poolQuery, fields{"id": pool, "query_mask": queryMask}, &info)
	return info, err
}

// DestroyPool destroys a pool.
func (c *Client) DestroyPool(ctx context.Context, pool string, options DestroyOptions) error {
	s := &search{method: poolDestroy}
	request := fields{"recursive": options.Recursive, "force": options.Force}
	err := c.change(ctx, s, pool, request, nil)
	// It was there a moment ago. A leader that is deposed in the middle answers with a redirect, and its successor finishes.
	if !errors.Is(err, DerNonexist) || s.attempts <= 1 {
		return err
	}
	pools, listErr := c.ListPools(ctx)
	for _, left := range pools {
		if left.UUID == request["id"] {
			return err
		}
	}
	return listErr
}

// change sends a request with the UUID of the pool as its id.
func (c *Client) change(ctx context.Context, s *search, pool string, request fields, result any) error {
	ctx, cancel := withDefaultTimeout(ctx, callTimeout)
	defer cancel()
	pools, err := c.ListPools(ctx)
	if err != nil {
		return err
	}
	uuid := asUUID(pool)
	for _, it := range pools {
		if it.UUID == uuid || it.Label == pool {
			request["id"] = it.UUID
			return c.run(ctx, s, request, result)
		}
	}
	return failure(DerNonexist, "pool %q doesn't exist in system %q; `dmg pool list` shows the pools", pool, c.config.Name)
}

// complete checks what the server doesn't, and fills in the defaults and the label property.
func (s *PoolSpec) complete() error {
	_, hasLabel := s.Properties["label"]
	switch {
	case (s.TotalBytes > 0) == (len(s.TierBytes) > 0) || len(s.TierRatio) > 0 && len(s.TierBytes) > 0:
		return failure(DerInval, "pool %s: give either a total size, with or without a tier ratio, or the bytes of each tier", s.Label)
	case len(s.Ranks) > 0 && s.NumRanks > 0:
		return failure(DerInval, "pool %s: ranks and their number exclude each other; give one", s.Label)
	case hasLabel:
		return failure(DerInval, "pool %s: the label is an argument; take it out of the properties", s.Label)
	case s.UUID != "" && asUUID(s.UUID) == "":
		return failure(DerInval, "pool %s: %q is not a UUID; give one, or none", s.Label, s.UUID)
	}
	properties := Properties{"label": s.Label}
	for name, value := range s.Properties {
		properties[name] = value
	}
	s.Properties = properties
	if s.UUID == "" {
		var random [16]byte
		if _, err := rand.Read(random[:]); err != nil {
			return failure(DerMisc, "pool %s: no random UUID (%v); give one", s.Label, err)
		}
		// Version 4, and the variant of RFC 4122.
		random[6] = random[6]&0x0f | 0x40
		random[8] = random[8]&0x3f | 0x80
		s.UUID = fmt.Sprintf("%x", random)
	}
	s.UUID = asUUID(s.UUID)
	return s.completeOwners()
}

func (s *PoolSpec) completeOwners() error {
	if s.User == "" {
		own, err := user.LookupId(strconv.Itoa(os.Geteuid()))
		if err != nil {
			return failure(DerNonexist, "user id %d has no name on this machine: name the pool's user", os.Geteuid())
		}
		s.User = own.Username
	}
	if s.Group == "" {
		s.Group = strconv.Itoa(os.Getegid())
		if own, err := user.LookupGroupId(s.Group); err == nil {
			s.Group = own.Name
		}
	}
	return nil
}

// asUUID is the usual form of a UUID; empty for a label.
func asUUID(text string) string {
	text = strings.ToLower(text)
	if !uuidPattern.MatchString(text) {
		return ""
	}
	digits := strings.NewReplacer("urn:uuid:", "", "{", "", "}", "", "-", "").Replace(text)
	return strings.Join([]string{digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]}, "-")
}

func principal(name string) string {
	if strings.Contains(name, "@") {
		return name
	}
	return name + "@"
}
