package ldap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

// directory opens connections to the replicas of a directory. It is safe for concurrent use.
type directory struct {
	servers   []server
	tls       *reread.Source[*tls.Config]
	timeout   time.Duration // for one use of one server
	slots     chan struct{} // one element for each open connection
	preferred *atomic.Int32 // index of the server to try first
}

// preferredNote is the key in auth.Notes of directory.preferred, for one list of URLs.
type preferredNote string

// preferredAmong returns the index of the server to try first, which so outlasts a reload that keeps the list.
func preferredAmong(urls []string, notes *sync.Map) *atomic.Int32 {
	note, _ := notes.LoadOrStore(preferredNote(strings.Join(urls, " ")), new(atomic.Int32))
	return note.(*atomic.Int32)
}

// use calls exchange with a new connection, and repeats it on the next server while it fails. Later calls start after
// the server that failed, so one that hangs costs only the logins that are waiting for it.
func (d *directory) use(ctx context.Context, exchange func(*ldap.Conn) error) error {
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	case <-ctx.Done():
		return fmt.Errorf("waiting for a directory connection: %w", ctx.Err())
	}
	var failures []string
	allUnreachable := true
	count, first := int32(len(d.servers)), d.preferred.Load()
	for i := range count {
		at := (first + i) % count
		err := d.tls.Use(func(config *tls.Config) error { return d.useServer(ctx, d.servers[at], config, exchange) })
		if err == nil {
			return nil
		}
		failures = append(failures, fmt.Sprintf("%s: %v", d.servers[at].url, err))
		allUnreachable = allUnreachable && outage.IsUnreachable(err)
		d.preferred.CompareAndSwap(at, (at+1)%count)
		if ctx.Err() != nil {
			break
		}
	}
	err := errors.New(strings.Join(failures, "; "))
	if allUnreachable {
		return outage.Unreachable(err)
	}
	return err
}

func (d *directory) useServer(
	ctx context.Context, s server, shared *tls.Config, exchange func(*ldap.Conn) error,
) (err error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	defer func() {
		// A dial can reach the deadline before the context's timer has fired.
		if err != nil && (ctx.Err() != nil || os.IsTimeout(err)) {
			err = fmt.Errorf("no response in time: %w", err)
		}
	}()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", s.address)
	if err != nil {
		return err
	}
	defer socket.Close()
	// The library's requests take no context. Closing the socket ends them.
	defer context.AfterFunc(ctx, func() { socket.Close() })()

	config, stream := shared.Clone(), socket
	config.ServerName = s.host
	if s.ldaps {
		secured := tls.Client(socket, config)
		if err := secured.Handshake(); err != nil {
			return handshakeError(err)
		}
		stream = secured
	}
	conn := ldap.NewConn(stream, s.ldaps)
	conn.Start()
	defer conn.Close()
	if s.startTLS {
		if err := conn.StartTLS(config); err != nil {
			return handshakeError(requestError("StartTLS", err))
		}
	}
	return exchange(conn)
}

// probe reads the root entry without a bind, which a directory could count towards a lockout. A refusal is an answer.
func (d *directory) probe(ctx context.Context) error {
	return d.use(ctx, func(conn *ldap.Conn) error {
		_, err := conn.Search(&ldap.SearchRequest{Filter: "(objectClass=*)", Attributes: []string{"1.1"}})
		result, isResult := errors.AsType[*ldap.Error](err)
		if err == nil || isResult && result.ResultCode < ldap.ErrorNetwork {
			return nil
		}
		return handshakeError(requestError("reading the root entry", err))
	})
}

// handshakeError marks a failure from before the login was sent. It drops the chain of err, in which a failed read
// would override that mark.
func handshakeError(err error) error { return outage.Unreachable(errors.New(err.Error())) }

// requestError describes a failed request. It leaves out the directory's diagnostic message, which can quote the
// request.
func requestError(request string, err error) error {
	result, ok := errors.AsType[*ldap.Error](err)
	switch {
	case !ok:
		return fmt.Errorf("%s: %w", request, err)
	case result.ResultCode == ldap.ErrorNetwork:
		return fmt.Errorf("%s: %w", request, result.Err)
	}
	return fmt.Errorf("%s: %s (result code %d)", request, ldap.LDAPResultCodeMap[result.ResultCode], result.ResultCode)
}
