// SPDX-License-Identifier: BSD-2-Clause-Patent

// A bound on concurrent requests, whose connections pass to the calls that wait. Handshakes cost a server far more than most requests do,
// and many at once starve each other and its heartbeats.

package control

import "context"

const requestsMax = 8

// slots are those of one method and pool, so that neither long creations nor a pool that stalls hold up other calls. No connection is
// kept unless a call waits for it.
type slots struct {
	// Under the client's mutex.
	users int
	taken chan struct{}
	// Unbuffered: it passes a slot, with its connection, to a call that waits.
	handover chan *connection
}

func newSlots() *slots {
	return &slots{taken: make(chan struct{}, requestsMax), handover: make(chan *connection)}
}

// acquire takes a slot, unless ctx ends first. It returns a connection that has just had a reply, if there is one.
func (s *slots) acquire(ctx context.Context) (*connection, error) {
	select {
	case s.taken <- struct{}{}:
		return nil, nil
	case spare := <-s.handover:
		return spare, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *slots) release(spare *connection) {
	select {
	case s.handover <- spare:
	default:
		<-s.taken
		if spare != nil {
			spare.close()
		}
	}
}
