// SPDX-License-Identifier: BSD-2-Clause-Patent

// The search for the leader: sends one request to one host after another until one carries it out.
//
// A round asks the last leader first, then the host list, and follows redirects. While replicas answer but none leads, rounds are
// repeated. So they are while a host that may lead is silent, with more time for each probe: a timeout is no proof that it is dead.
// A request whose reply is lost is sent again, so callers pass only requests that are safe to repeat.

package control

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// How long replicas may take to elect a leader, and the pause between rounds meanwhile.
	electionTimeout = 20 * time.Second
	roundPause      = 250 * time.Millisecond
	// Most hosts that a message names.
	reasonsMax = 8
)

var (
	// Answers of a host that has been wiped or given to another system. They are final only from the leader.
	retiredCodes = []Code{DerNoService, DerControlIncompat}
	// Failures that leave open whether a change was made. A pool that is destroyed while its engines are stopped goes when they return.
	undecidedCodes = []Code{DerTimedout, DerUnreach, DerNotleader, DerCanceled, DerAgain, DerNoService, DerOog, DerInprogress}
)

// method is an RPC, its messages, and how it is to be sent.
type method struct {
	path           string
	request, reply protoreflect.FullName
	changes        bool
	// Others than the leader answer, too.
	anyHost bool
	// DER_AGAIN says that an earlier attempt is still being undone.
	waitsForUndo bool
	// 0: none.
	attemptTimeout time.Duration
}

// search is the state of one request.
type search struct {
	method  method
	request []byte
	own     *certificates
	// With the replicas that redirects have named.
	hosts []string
	// Who has replied, and what.
	host  string
	reply []byte
	// Before the run, one to try first. Afterwards, that of the reply, which the caller closes. May be nil.
	connection *connection
	// Attempts so far, and whether the reply to one was lost.
	attempts    int
	wasCutOff   bool
	electionEnd time.Time
	// Of the current round. Without a reason to wait or a silent host, it is the last.
	leaders, silent []string
	failures        []*Error
	reasonToWait    Code
}

func (s *search) run(ctx context.Context) error {
	s.electionEnd = time.Now().Add(electionTimeout)
	err := s.rounds(ctx)
	if err == nil {
		return nil
	}
	err.Uncertain = s.method.changes && (s.wasCutOff || s.attempts > 0 && contains(undecidedCodes, err.Code))
	return err
}

func (s *search) rounds(ctx context.Context) *Error {
	timeout := probeTimeout
	for {
		earlier := s.failures
		s.leaders, s.silent, s.failures, s.reasonToWait = nil, nil, nil, 0
		if err := s.round(ctx, newProbes(s.hosts, s.own, timeout)); err != nil || s.host != "" {
			return err
		}
		if len(s.failures) == 0 {
			s.failures = earlier
		}
		// Sockets may notice the deadline before the context does.
		if deadline, _ := ctx.Deadline(); ctx.Err() != nil || !time.Now().Before(deadline) {
			<-ctx.Done()
			return s.ended(ctx.Err(), orDefault(s.reasons(), "no host has answered"))
		}
		switch {
		case s.awaitsSlowHost():
			if timeout *= 2; timeout > probeTimeoutMax {
				timeout = probeTimeoutMax
			}
			s.electionEnd = time.Now().Add(electionTimeout)
		case s.reasonToWait == 0 && len(s.silent) == 0 || time.Now().After(s.electionEnd):
			return s.giveUp()
		default:
			// A round lasts as long as its slowest probe, and the end of an election should be noticed soon.
			timeout = probeTimeout
		}
		select {
		case <-time.After(roundPause):
		case <-ctx.Done():
		}
	}
}

// awaitsSlowHost says whether the leader that a replica has named is silent, or some host is and no other has answered.
func (s *search) awaitsSlowHost() bool {
	for _, leader := range s.leaders {
		if contains(s.silent, leader) {
			return true
		}
	}
	for _, err := range s.failures {
		if err.Code != DerUnreach {
			return false
		}
	}
	return len(s.silent) > 0
}

// round returns only an error that is final.
func (s *search) round(ctx context.Context, probes *probes) *Error {
	ctx, endProbes := context.WithCancel(ctx)
	defer endProbes()
	if s.connection != nil {
		probes.adopt(s.connection)
		s.connection = nil
	}
	retired := map[string]*Error{}
	for found, ok := probes.next(ctx); ok; found, ok = probes.next(ctx) {
		if found.isSilent {
			s.silent = append(s.silent, found.host)
		}
		if found.err != nil {
			s.failures = append(s.failures, found.err)
			continue
		}
		refused := s.attempt(ctx, found.connection)
		if refused == nil {
			return nil
		}
		s.failures = append(s.failures, refused.err)
		switch {
		case refused.isRedirect:
			s.reasonToWait = DerNotleader
			s.leaders = distinct(s.leaders, []string{refused.leader})
			named := distinct([]string{refused.leader}, refused.replicas)
			s.hosts = distinct(s.hosts, named)
			probes.prefer(named)
		case refused.isCutOff:
			s.wasCutOff = true
			s.reasonToWait = orDefault(s.reasonToWait, DerUnreach)
		case refused.err.Code == DerAgain && s.method.waitsForUndo:
			s.reasonToWait = DerAgain
			return nil
		case contains(retiredCodes, refused.err.Code):
			retired[found.connection.host] = refused.err
		default:
			return refused.err
		}
		for _, leader := range s.leaders {
			if err := retired[leader]; err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *search) attempt(ctx context.Context, connection *connection) *refusal {
	if s.method.attemptTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.method.attemptTimeout)
		defer cancel()
	}
	began := time.Now()
	s.attempts++
	reply, refused := connection.send(ctx, s.method.path, s.request)
	if refused == nil {
		s.host, s.reply, s.connection = connection.host, reply, connection
	} else {
		connection.close()
	}
	// A leader may fail after long work, and only then does the election begin.
	if !s.method.anyHost {
		s.electionEnd = s.electionEnd.Add(time.Since(began))
	}
	return refused
}

func (s *search) ended(cause error, reasons string) *Error {
	err := failure(DerCanceled, "%s: canceled", s.method.path)
	if errors.Is(cause, context.DeadlineExceeded) {
		err = failure(DerTimedout, "%s: timed out (%s); check the servers, or allow more time", s.method.path, reasons)
	}
	err.cause = cause
	return err
}

func (s *search) giveUp() *Error {
	reasons := s.reasons()
	switch code := orDefault(s.reasonToWait, s.failures[0].Code); code {
	case DerNotleader:
		return failure(code, "the management service has no leader (%s): are most of its replicas running?", reasons)
	case DerUnreach:
		return failure(code, "no management service answered (%s): is daos_server running, and is the host list right?", reasons)
	default:
		return failure(code, "%s", reasons)
	}
}

// reasons sorts those failures to the front that say more than that a host is unreachable, and lists the first.
func (s *search) reasons() string {
	sort.SliceStable(s.failures, func(a, b int) bool { return s.failures[a].Code != DerUnreach && s.failures[b].Code == DerUnreach })
	var messages []string
	for at, err := range s.failures {
		if at == reasonsMax {
			messages = append(messages, fmt.Sprintf("and %d more hosts", len(s.failures)-at))
			break
		}
		messages = append(messages, err.Message)
	}
	return strings.Join(messages, "; ")
}
