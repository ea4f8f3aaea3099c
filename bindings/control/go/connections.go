// SPDX-License-Identifier: BSD-2-Clause-Patent

// Connections to servers, and hedged probes that find one that is alive. The kernel accepts connections for a server that hangs, so a
// request goes only to one that has just answered a ping.

package control

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// How long a host has for a handshake, and for the answer to a ping: at first, and at most.
	probeTimeout    = 3 * time.Second
	probeTimeoutMax = 20 * time.Second
	// A probe that fails after this part of its time has timed out. The server's timer may end a ping just before ours does.
	silentFraction = 0.9
	// After each such time without a result, twice as many hosts are probed at once.
	hedge     = 250 * time.Millisecond
	probesMax = 64
	// How often a host that works on a request has to show that it is alive, and how long it may take for that.
	keepaliveTime = 10 * time.Second
	replyBytesMax = 256 << 20
)

// For a status without a DER_ number.
var nearestCode = map[codes.Code]Code{
	codes.Unavailable:        DerUnreach,
	codes.Canceled:           DerUnreach,
	codes.DeadlineExceeded:   DerTimedout,
	codes.InvalidArgument:    DerInval,
	codes.FailedPrecondition: DerControlIncompat,
	codes.PermissionDenied:   DerNoPerm,
	codes.Unauthenticated:    DerNoPerm,
	codes.Unimplemented:      DerNosys,
}

// refusal says why a request has no reply.
type refusal struct {
	err *Error
	// The connection broke or timed out: the server may have carried the request out.
	isCutOff bool
	// The server doesn't lead. It names who does, if it knows, and the replicas.
	isRedirect bool
	leader     string
	replicas   []string
}

// connection is a channel to a server that has answered a ping.
type connection struct {
	host    string
	socket  net.Conn
	channel *grpc.ClientConn
}

func connect(ctx context.Context, host string, own *certificates, timeout time.Duration) (*connection, *Error) {
	socket, failed := dial(ctx, host, own, timeout)
	if failed != nil {
		return nil, failed
	}
	// gRPC gets a socket on which TLS is set up, since it would reduce a refused certificate to text.
	var isUsed atomic.Bool
	once := func(context.Context, string) (net.Conn, error) {
		if isUsed.Swap(true) {
			return nil, errors.New("the connection is closed")
		}
		return socket, nil
	}
	channel, err := grpc.Dial("passthrough:///daos", grpc.WithContextDialer(once), grpc.WithInsecure(), grpc.WithDisableRetry(),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTime}))
	if err != nil {
		socket.Close()
		return nil, failure(DerUnreach, "cannot connect to %s: %v", host, err)
	}
	c := &connection{host: host, socket: socket, channel: channel}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, refused := c.send(ctx, "/ctl.CtlSvc/Ping", nil); refused != nil {
		c.close()
		// The server says so itself, in a GOAWAY frame whose text not all versions of gRPC pass on.
		if own == nil && refused.err.Code == DerUnreach {
			refused.err.Message += " (if it wants certificates, set `allow_insecure: false`)"
		}
		if refused.isCutOff {
			refused.err.Code = DerUnreach
		}
		return nil, refused.err
	}
	return c, nil
}

func dial(ctx context.Context, host string, own *certificates, timeout time.Duration) (net.Conn, *Error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	plain, err := (&net.Dialer{}).DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, failure(DerUnreach, "cannot connect to %s: %v", host, err)
	}
	if own == nil {
		return plain, nil
	}
	secured := own.secure(plain, host)
	reader := bufio.NewReader(secured)
	if err = secured.HandshakeContext(ctx); err == nil {
		// A server says whether it takes our certificate only after the handshake has ended for us. It speaks first.
		deadline, _ := ctx.Deadline()
		plain.SetReadDeadline(deadline)
		_, err = reader.Peek(1)
		plain.SetReadDeadline(time.Time{})
	}
	if err != nil {
		plain.Close()
		return nil, own.refusal(host, err)
	}
	return bufferedConn{secured, reader}, nil
}

type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(buffer []byte) (int, error) {
	return c.reader.Read(buffer)
}

func (c *connection) send(ctx context.Context, path string, request []byte) ([]byte, *refusal) {
	var reply []byte
	var trailer metadata.MD
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs("x-daos-component", "admin", "x-daos-version", version))
	err := c.channel.Invoke(ctx, path, request, &reply, grpc.ForceCodec(rawCodec{}), grpc.Trailer(&trailer),
		grpc.MaxCallRecvMsgSize(replyBytesMax))
	if err != nil {
		return nil, c.refusal(status.Convert(err), trailer)
	}
	return reply, nil
}

func (c *connection) close() {
	c.channel.Close()
	c.socket.Close()
}

func (c *connection) refusal(answer *status.Status, trailer metadata.MD) *refusal {
	number, err := strconv.Atoi(strings.Join(trailer.Get("x-daos-status"), ""))
	refused := &refusal{err: failure(Code(number), "%s: %s", c.host, orDefault(answer.Message(), answer.Code().String()))}
	if err != nil {
		refused.err.Code = orDefault(nearestCode[answer.Code()], DerMisc)
		refused.isCutOff = contains([]Code{DerUnreach, DerTimedout, DerMisc}, refused.err.Code)
		return refused
	}
	for _, detail := range answer.Proto().GetDetails() {
		var info struct {
			Reason   string            `json:"reason"`
			Metadata map[string]string `json:"metadata"`
		}
		if !strings.HasSuffix(detail.TypeUrl, "/google.rpc.ErrorInfo") || decode("refusal.ErrorInfo", detail.Value, &info) != nil {
			continue
		}
		if info.Reason == "proto.system.ErrNotLeader" || info.Reason == "proto.system.ErrNotReplica" {
			refused.isRedirect = json.Unmarshal([]byte(info.Metadata["Replicas"]), &refused.replicas) == nil
			refused.leader = info.Metadata["LeaderHint"]
		}
	}
	return refused
}

// probes are one pass over hosts, each probed once: one at a time, and more while those keep silent.
type probes struct {
	own            *certificates
	timeout        time.Duration
	waiting        []string
	started        map[string]bool
	running, width int
	finished       chan probe
	adopted        *connection
}

// probe has a connection or an error.
type probe struct {
	host string
	// It has timed out: the host may be slow rather than dead.
	isSilent   bool
	connection *connection
	err        *Error
}

func newProbes(hosts []string, own *certificates, timeout time.Duration) *probes {
	return &probes{own: own, timeout: timeout, waiting: hosts, started: map[string]bool{}, width: 1, finished: make(chan probe)}
}

// adopt takes a connection that has just had a reply for the first probe.
func (p *probes) adopt(connection *connection) {
	p.started[connection.host] = true
	p.adopted = connection
}

func (p *probes) prefer(hosts []string) {
	p.waiting = distinct(hosts, p.waiting)
}

// next is the next probe to end; false when all have, or ctx has. The caller closes its connection, and ends the others by ctx.
func (p *probes) next(ctx context.Context) (probe, bool) {
	if first := p.adopted; first != nil {
		p.adopted = nil
		return probe{host: first.host, connection: first}, true
	}
	ticker := time.NewTicker(hedge)
	defer ticker.Stop()
	for ctx.Err() == nil {
		for ; len(p.waiting) > 0 && p.running < p.width; p.waiting = p.waiting[1:] {
			if host := p.waiting[0]; !p.started[host] {
				p.started[host] = true
				p.running++
				go p.run(ctx, host)
			}
		}
		if p.running == 0 {
			break
		}
		select {
		case done := <-p.finished:
			p.running--
			return done, true
		case <-ticker.C:
			if p.width < probesMax {
				p.width *= 2
			}
		case <-ctx.Done():
		}
	}
	return probe{}, false
}

func (p *probes) run(ctx context.Context, host string) {
	began := time.Now()
	connection, err := connect(ctx, host, p.own, p.timeout)
	isSilent := err != nil && time.Since(began).Seconds() >= silentFraction*p.timeout.Seconds()
	select {
	case p.finished <- probe{host, isSilent, connection, err}:
	case <-ctx.Done():
		if connection != nil {
			connection.close()
		}
	}
}
