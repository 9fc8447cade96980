// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"lightcone/internal/pb"
)

const (
	responseBytesMax = 20 << 20
	requestBytesMax  = 17 << 20
	dialTimeout      = 10 * time.Second
	nearbyDial       = 2 * time.Millisecond
	nearbyWindow     = 1 << 20 // bytes per stream
)

// endpoint is one address of a name in the URL.
type endpoint struct {
	name, address string
	rank          int // the name's position in the URL, or -1 for the chosen address; lower is preferred
}

// conn is exactly one TCP connection. gRPC is not allowed to redial, because it could reach a node
// that Hello has not identified.
type conn struct {
	endpoint
	grpc        *grpc.ClientConn
	socket      *socket
	config      *tls.Config // nil for plaintext
	token       string
	credentials *credentials // the pool's
	region      string
	rtt         time.Duration // of the first Hello; 0 until it has returned

	ctx    context.Context // ends when the connection is closed
	cancel context.CancelFunc
	reason atomic.Pointer[string] // why it was closed
	stale  atomic.Bool            // takes no new calls
	busyAt moment
	served moment // when the call that succeeded last was sent
	users  int    // guarded by pool.mu

	responded   atomic.Bool // a call has ended or received a message since the supervisor's last sample
	receivingAt moment      // when a large response was last seen arriving

	unbatched atomic.Bool   // a node has rejected an item, or a proxy the stream
	txns      atomic.Uint64 // numbers the transactions on Batch streams

	mu       sync.Mutex // guards the rest and all Batch streams, and is taken before pool.mu
	batch    *batch     // for new calls; may be nil
	streak   int
	calledAt instant
}

// socket counts the bytes that cross a connection, which distinguishes a slow node from a dead one.
type socket struct {
	net.Conn
	read, written atomic.Int64
	broken        atomic.Bool
}

func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.read.Add(int64(n))
	if err != nil {
		s.broken.Store(true)
	}
	return n, err
}

func (s *socket) Write(p []byte) (int, error) {
	s.written.Add(int64(len(p))) // first, because a slow link blocks the write
	return s.Conn.Write(p)
}

func (c *conn) close(reason string) {
	c.reason.CompareAndSwap(nil, &reason)
	c.stale.Store(true)
	c.cancel()
	c.socket.Close()
	c.grpc.Close()
}

func (c *conn) usable() bool { return !c.stale.Load() && !c.socket.broken.Load() }

// review makes the refusal of the connection's token retryable, if its file has a new one.
func (c *conn) review(err *Error) *Error {
	if err.Status == ErrUnauthenticated && !err.retryable() && c.token != "" && c.token != c.credentials.currentToken(0) {
		return err.then(pb.Action_ACTION_SAME_NODE)
	}
	return err
}

// busy reports whether the connection is working off a backlog, behind which a response may be queued.
func (c *conn) busy() bool { return now()-c.busyAt.get() < time.Second }

// queued reports whether the backlog can explain the wait of a call. It cannot once a much later call
// has succeeded. A call that may be transferring data itself passes 0.
func (c *conn) queued(sent instant) bool {
	return c.busy() && (sent == 0 || c.served.get()-sent < overtakeMin)
}

// connect opens a connection and calls Hello. It returns the connection only on success.
func (p *pool) connect(ctx context.Context, at endpoint, config *tls.Config, token string) (*conn, *pb.HelloResponse, *Error) {
	began := now()
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", at.address)
	if err != nil {
		e := nodeError(ErrUnavailable, at.address, "cannot connect: %v", err)
		e.Reason = reasonUnreachable
		return nil, nil, e
	}
	// To size its windows, gRPC follows each response with a ping. That is not worth it for a nearby node.
	var options []grpc.DialOption
	if now()-began < nearbyDial {
		options = append(options, grpc.WithInitialWindowSize(nearbyWindow), grpc.WithInitialConnWindowSize(responseBytesMax))
	}
	c := &conn{endpoint: at, socket: &socket{Conn: raw}, config: config, token: token, credentials: p.credentials}
	transport, authority := net.Conn(c.socket), at.name
	if config != nil {
		secure := tls.Client(c.socket, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			raw.Close()
			if errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.CertificateInvalidError)) || errors.As(err, new(x509.HostnameError)) {
				return nil, nil, nodeError(ErrUnauthenticated, at.address, "the node's certificate failed verification against ca.crt: %v", err)
			}
			return nil, nil, nodeError(ErrUnavailable, at.address, "the TLS handshake failed: %v", err)
		}
		transport, authority = secure, nodeName
	}
	var dialed atomic.Bool
	dialer := func(context.Context, string) (net.Conn, error) {
		if dialed.Swap(true) {
			c.stale.Store(true)
			return nil, errors.New("the connection was closed")
		}
		return transport, nil
	}
	// These options exist in every gRPC release since 1.33. TLS is already below gRPC.
	c.grpc, err = grpc.Dial("passthrough:///"+at.address, append(options, grpc.WithInsecure(), grpc.WithContextDialer(dialer), grpc.WithAuthority(authority),
		grpc.WithDisableRetry(), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(responseBytesMax), grpc.ForceCodec(codec{})))...)
	if err != nil {
		raw.Close()
		return nil, nil, nodeError(ErrUnavailable, at.address, "cannot connect: %v", err)
	}
	c.ctx, c.cancel = context.WithCancel(p.ctx)
	began = now()
	hello, failure := p.hello(ctx, c)
	if failure == nil {
		c.region, c.rtt = hello.Region, now()-began+1 // never 0
		failure = p.checkRelease(ctx, c, hello.Serving)
	}
	if failure != nil {
		c.close(failure.Message)
		return nil, nil, failure
	}
	return c, hello, nil
}

const reasonUnreachable = "UNREACHABLE"

func (p *pool) hello(ctx context.Context, c *conn) (*pb.HelloResponse, *Error) {
	response := new(pb.HelloResponse)
	if err := p.unary(ctx, c, "Data/Hello", nil, response, nil); err != nil {
		if err.Status == ErrNotSupported {
			return nil, nodeError(ErrNotSupported, c.address, "the server is not a Lightcone node, or runs release 0.3 or earlier, %s", releaseRemedy)
		}
		return nil, err
	}
	return response, p.identify(c.address, response.ClusterId)
}

const (
	clusterVersionMin = 13
	startupTimeout    = time.Second // A node that is not serving may be stuck in its startup.
	releaseRemedy     = "but this client needs 0.5 or later; upgrade the cluster, or use a client of the node's release"
)

// checkRelease refuses a node that is too old. A node of 0.5 that is not serving may have an incomplete
// catalog, and thus too low a version. Later releases enforce the version themselves.
func (p *pool) checkRelease(ctx context.Context, c *conn, serving bool) *Error {
	if p.epoch.Load() != 0 { // An epoch proves that the cluster is recent enough.
		return nil
	}
	if !serving {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, startupTimeout)
		defer cancel()
	}
	status := new(pb.ClusterStatusResponse)
	_ = p.unary(ctx, c, "Admin/ClusterStatus", nil, status, nil) // The caller's request gets its own error.
	switch {
	case status.Version == "0.4":
		return nodeError(ErrNotSupported, c.address, "the node runs release 0.4, %s", releaseRemedy)
	case status.Version == "0.5" && serving && status.ClusterVersion < clusterVersionMin:
		return nodeError(ErrNotSupported, c.address, "the node runs release 0.5 at cluster version %d, but this client needs version %d; "+
			"run `lightcone cluster upgrade` with the CLI of 0.5", status.ClusterVersion, clusterVersionMin)
	}
	return nil
}

// dial is connect with the current credentials. If TLS may be at fault, it finds out how, using
// connections that carry no token.
func (p *pool) dial(ctx context.Context, at endpoint) (*conn, *pb.HelloResponse, *Error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	config, token := p.credentials.current(0), ""
	if config != nil && config.GetClientCertificate == nil {
		token = p.credentials.currentToken(0)
	}
	c, hello, err := p.connect(ctx, at, config, token)
	if err == nil || err.Status != ErrUnavailable || err.detail != nil || err.Reason != "" {
		return c, hello, err
	}
	responds := func(config *tls.Config) bool {
		c, _, err := p.connect(ctx, at, config, "")
		if err == nil {
			c.close("it was a probe")
		}
		return err == nil || err.detail != nil || err.Status == ErrNotSupported || err.Status == ErrUnauthenticated
	}
	fault := ""
	if config == nil {
		// No CA is trusted here, so a node with TLS gets no further than showing its certificate.
		if responds(&tls.Config{RootCAs: x509.NewCertPool(), ServerName: nodeName, NextProtos: []string{"h2"}}) {
			fault = "the node requires TLS: specify a certificate directory with ?tls=DIR or LIGHTCONE_CERTS"
		}
	} else if anonymous := config.Clone(); config.GetClientCertificate != nil {
		anonymous.GetClientCertificate = nil
		if responds(anonymous) {
			fault = "the node rejected the certificate in " + p.credentials.dir + ": it has expired, or the node does not trust its CA"
		}
	}
	plain := fault == "" && config != nil && responds(nil)
	if plain {
		fault = "the node does not use TLS; use prefer:DIR while migrating a cluster to TLS"
	}
	if fault == "" {
		return nil, nil, err
	}
	// The node may just have started, so the intended way gets a second chance.
	if c, hello, err = p.connect(ctx, at, config, token); err == nil || err.Status != ErrUnavailable || ctx.Err() != nil {
		return c, hello, err
	}
	if plain && p.credentials.allowsPlain {
		return p.connect(ctx, at, nil, "")
	}
	return nil, nil, nodeError(ErrUnauthenticated, at.address, "%s", fault)
}
