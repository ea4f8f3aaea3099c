// SPDX-License-Identifier: BSD-2-Clause-Patent

// Access control lists of pools.

package control

import (
	"context"
	"errors"
)

var (
	getACL       = method{path: "/mgmt.MgmtSvc/PoolGetACL", request: "mgmt.GetACLReq", reply: "mgmt.ACLResp"}
	overwriteACL = method{path: "/mgmt.MgmtSvc/PoolOverwriteACL", request: "mgmt.ModifyACLReq", reply: "mgmt.ACLResp", changes: true}
	updateACL    = method{path: "/mgmt.MgmtSvc/PoolUpdateACL", request: "mgmt.ModifyACLReq", reply: "mgmt.ACLResp", changes: true}
	deleteACL    = method{path: "/mgmt.MgmtSvc/PoolDeleteACL", request: "mgmt.DeleteACLReq", reply: "mgmt.ACLResp", changes: true}
)

// ACL is a pool's access control list, with entries such as A::joe@:rw.
type ACL struct {
	Entries    []string `json:"entries"`
	OwnerUser  string   `json:"owner_user"`
	OwnerGroup string   `json:"owner_group"`
}

type aclReply struct {
	ACL ACL `json:"acl"`
}

// GetPoolACL returns the access control list.
func (c *Client) GetPoolACL(ctx context.Context, pool string) (ACL, error) {
	var reply aclReply
	err := c.call(ctx, getACL, fields{"id": pool}, &reply)
	return reply.ACL, err
}

// OverwritePoolACL replaces all entries, and returns the new list.
func (c *Client) OverwritePoolACL(ctx context.Context, pool string, entries ...string) (ACL, error) {
	var reply aclReply
	err := c.change(ctx, &search{method: overwriteACL}, pool, fields{"entries": entries}, &reply)
	return reply.ACL, err
}

// UpdatePoolACL adds entries or replaces those of the same principals, and returns the new list.
func (c *Client) UpdatePoolACL(ctx context.Context, pool string, entries ...string) (ACL, error) {
	var reply aclReply
	err := c.change(ctx, &search{method: updateACL}, pool, fields{"entries": entries}, &reply)
	return reply.ACL, err
}

// DeletePoolACL removes the entry of u:name@, g:name@, OWNER@, GROUP@ or EVERYONE@, and returns the new list.
func (c *Client) DeletePoolACL(ctx context.Context, pool, principal string) (ACL, error) {
	ctx, cancel := withDefaultTimeout(ctx, callTimeout)
	defer cancel()
	var reply aclReply
	s := &search{method: deleteACL}
	request := fields{"principal": principal}
	if err := c.change(ctx, s, pool, request, &reply); !errors.Is(err, DerNonexist) || !s.wasCutOff {
		return reply.ACL, err
	}
	// The attempt whose reply was lost has removed it.
	acl, err := c.GetPoolACL(ctx, request["id"].(string))
	if err != nil {
		asError(err).Uncertain = true
	}
	return acl, err
}
