// SPDX-License-Identifier: BSD-2-Clause-Patent

// Package control is a client of the DAOS management API: system query and health, pools, properties and ACLs.
//
// It does what dmg does, over gRPC and without libdaos or cgo. docs/management-api.md is its manual.
package control

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Timeouts of calls whose context has no deadline.
const (
	callTimeout   = 5 * time.Minute
	createTimeout = 30 * time.Minute
)

// Client manages one system. Goroutines may share it, and it holds no connection between calls.
//
// A pool is named by its label or UUID. The context bounds a whole call. Errors are of type *Error.
type Client struct {
	config Config
	mutex  sync.Mutex
	// The last leader first. The slice is replaced, never changed.
	hosts []string
	// Nil with AllowInsecure.
	own *certificates
	// By the path of the method.
	slots map[string]*slots
}

// NewClient checks the host list and the certificates. It connects to nobody yet.
func NewClient(config Config) (*Client, error) {
	client := &Client{config: config.withDefaults(), slots: map[string]*slots{}}
	var err error
	if client.hosts, err = config.Hosts(); err != nil {
		return nil, err
	}
	if !config.AllowInsecure {
		if client.own, err = loadCertificates(client.config); err != nil {
			return nil, err
		}
	}
	return client, nil
}

// call sends a request, and fills the structure that result points to, unless it is nil.
func (c *Client) call(ctx context.Context, method method, request fields, result any) error {
	return c.run(ctx, &search{method: method}, request, result)
}

func (c *Client) run(ctx context.Context, s *search, request fields, result any) (err error) {
	ctx, cancel := withDefaultTimeout(ctx, callTimeout)
	defer cancel()
	request["sys"] = c.config.Name
	if s.request, err = encode(s.method.request, request); err != nil {
		return err
	}
	slots, leave := c.slotsOf(fmt.Sprint(s.method.path, " ", request["id"]))
	defer leave()
	if s.connection, err = slots.acquire(ctx); err != nil {
		return s.ended(err, fmt.Sprintf("behind %d such requests of this client", requestsMax))
	}
	defer func() { slots.release(s.connection) }()
	s.hosts, s.own = c.current()
	if err := s.run(ctx); err != nil {
		return err
	}
	if !s.method.anyHost {
		c.mutex.Lock()
		c.hosts = distinct([]string{s.host}, s.hosts)
		c.mutex.Unlock()
	}
	var head struct {
		Status Code `json:"status"`
	}
	if err := decode(s.method.reply, s.reply, &head); err != nil {
		return err
	}
	if head.Status != 0 {
		return failure(head.Status, "%s: %s has failed on the engines; see their logs", s.host, s.method.path)
	}
	if result == nil {
		return nil
	}
	return decode(s.method.reply, s.reply, result)
}

// slotsOf gives the slots of a key, and what to call when they aren't needed any more.
func (c *Client) slotsOf(key string) (*slots, func()) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.slots[key] == nil {
		c.slots[key] = newSlots()
	}
	found := c.slots[key]
	found.users++
	return found, func() {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		if found.users--; found.users == 0 {
			delete(c.slots, key)
		}
	}
}

// current is the hosts, and the certificates as their files are now.
func (c *Client) current() ([]string, *certificates) {
	var renewed *certificates
	if !c.config.AllowInsecure {
		// Somebody may be in the middle of replacing the files: the old ones serve until the new ones are good.
		renewed, _ = loadCertificates(c.config)
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.own = orDefault(renewed, c.own)
	return c.hosts, c.own
}

func withDefaultTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}
