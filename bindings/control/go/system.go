// SPDX-License-Identifier: BSD-2-Clause-Patent

// The system as a whole: members, leader and health.

package control

import (
	"context"
	"fmt"
	"sort"
	"strings"
	"time"
)

var (
	systemQuery = method{path: "/mgmt.MgmtSvc/SystemQuery", request: "mgmt.SystemQueryReq", reply: "mgmt.SystemQueryResp"}
	leaderQuery = method{path: "/mgmt.MgmtSvc/LeaderQuery", request: "mgmt.LeaderQueryReq", reply: "mgmt.LeaderQueryResp", anyHost: true}
	// The timeout is longer than a server waits for the replicas, and then for the other hosts.
	systemHealth = method{path: "/ctl.CtlSvc/SystemHealth", request: "ctl.HealthReq", reply: "ctl.SystemHealthResp", anyHost: true,
		attemptTimeout: 12 * time.Second}
)

// Member is an engine of the system.
type Member struct {
	Rank uint32 `json:"rank"`
	UUID string `json:"uuid"`
	// Addr is host:port of its server.
	Addr string `json:"addr"`
	// State is in lower case: joined, stopped, excluded, adminexcluded, errored, ...
	State string `json:"state"`
	// Info says why it is in that state.
	Info        string `json:"info"`
	FaultDomain string `json:"fault_domain"`
	FabricURI   string `json:"fabric_uri"`
	Incarnation uint64 `json:"incarnation"`
	LastUpdate  string `json:"last_update"`
}

// Replicas are the hosts of the management service, as one of them knows them.
type Replicas struct {
	// CurrentLeader is empty during an election.
	CurrentLeader string   `json:"current_leader"`
	Replicas      []string `json:"replicas"`
	DownReplicas  []string `json:"down_replicas"`
}

// Condition is something that is wrong. docs/health.md has the kinds.
type Condition struct {
	Kind string `json:"kind"`
	// Severity is notice, warning or error.
	Severity string `json:"severity"`
	Subject  string `json:"subject"`
	Detail   string `json:"detail"`
	Remedy   string `json:"remedy"`
	// AgeMs is how long it has held at least.
	AgeMs uint64   `json:"age_ms"`
	Ranks []uint32 `json:"ranks"`
	// Cause is "kind: subject" of the condition that explains it, or empty.
	Cause string `json:"cause"`
}

// Health is the state of the system as a whole.
type Health struct {
	// Status is healthy, warning or error.
	Status string `json:"status"`
	// Conditions has the worst first.
	Conditions []Condition `json:"conditions"`
}

// QuerySystem returns the members with these ranks, or all.
func (c *Client) QuerySystem(ctx context.Context, ranks ...uint32) ([]Member, error) {
	var reply struct {
		Members []Member `json:"members"`
		Absent  string   `json:"absentranks"`
	}
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ranks), "[]"), " ", ",")
	if err := c.call(ctx, systemQuery, fields{"ranks": list}, &reply); err != nil {
		return nil, err
	}
	if reply.Absent != "" {
		return nil, failure(DerNonexist, "ranks %s are not in the system; a query without ranks lists all", reply.Absent)
	}
	return reply.Members, nil
}

// QueryLeader returns the leader and the replicas of the management service. It needs no quorum.
func (c *Client) QueryLeader(ctx context.Context) (Replicas, error) {
	var replicas Replicas
	err := c.call(ctx, leaderQuery, fields{}, &replicas)
	return replicas, err
}

// Health returns what is wrong with the system and with this client's certificates. It needs no leader, but one server that answers.
func (c *Client) Health(ctx context.Context) (Health, error) {
	var health Health
	s := &search{method: systemHealth}
	if err := c.run(ctx, s, fields{}, &health); err != nil {
		return Health{}, err
	}
	if s.own != nil {
		health.Conditions = append(health.Conditions, s.own.expiring()...)
	}
	weight := map[string]int{"error": 3, "warning": 2, "notice": 1}
	sort.SliceStable(health.Conditions, func(i, j int) bool {
		a, b := health.Conditions[i], health.Conditions[j]
		return weight[a.Severity] > weight[b.Severity] || a.Severity == b.Severity && a.Kind < b.Kind
	})
	health.Status = "healthy"
	if len(health.Conditions) > 0 && health.Conditions[0].Severity != "notice" {
		health.Status = health.Conditions[0].Severity
	}
	return health, nil
}
