package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/host/jsclient/refusal"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// sessionTimeout is how long a server may take for one request of a [Session].
const sessionTimeout = 15 * time.Second

// ErrNotServed means that the server offers the user no such request.
var ErrNotServed error = admin.NotServedError("no response: use the admin socket, a user of the system account, or " +
	"one of an account that the deployments block lists")

// Session sends a series of requests over the admin socket, as a user of the system account, or as a tenant.
// It is not safe for concurrent use.
type Session struct {
	socket   string
	conn     *nats.Conn
	watchers refusal.Watchers
	// roles are those that the user may have. The first response leaves one.
	roles []role
}

// role returns the subject of a request.
type role func(conn *nats.Conn, verb string) string

func operatorSubject(conn *nats.Conn, verb string) string {
	return "$SYS.REQ.SERVER." + conn.ConnectedServerId() + "." + verb
}

func tenantSubject(_ *nats.Conn, verb string) string { return observe.TenantPrefix + verb }

// Open returns a session with the server that [ServerFlags] name.
func Open(ctx context.Context, cmd *cli.Command) (*Session, error) {
	return open(ctx, cmd, operatorSubject, tenantSubject)
}

// OpenOperator is Open for requests that tenants cannot make.
func OpenOperator(ctx context.Context, cmd *cli.Command) (*Session, error) {
	return open(ctx, cmd, operatorSubject)
}

func open(ctx context.Context, cmd *cli.Command, roles ...role) (*Session, error) {
	socket, err := adminSocket(ctx, cmd)
	if err != nil || socket != "" {
		return &Session{socket: socket}, err
	}
	dialer, err := NewDialer(ctx, cmd)
	if err != nil {
		return nil, err
	}
	s := &Session{roles: roles}
	s.conn, err = dialer.Dial(cmd.FullName(), nats.ErrorHandler(s.watchers.Report))
	return s, err
}

// Close ends the session.
func (s *Session) Close() {
	if s.conn != nil {
		s.conn.Close()
	}
}

// Ask is like the function [Ask].
func (s *Session) Ask(ctx context.Context, verb string, request, data any) error {
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if s.socket != "" {
		return admin.Socket(s.socket).Exchange(ctx, verb, body, data)
	}
	if !s.conn.IsConnected() {
		return errors.New("lost the connection to the server")
	}
	m, err := s.request(ctx, verb, body)
	if err != nil {
		return err
	}
	return readResponse(m, data)
}

// request sends the request in every role at once, because a client cannot tell which account is the system account,
// and a subscriber to all subjects suppresses the "no responders" status. An error in a later role counts only if the
// first gets no response: an older server refuses the system account's users a request that it serves to no tenant.
func (s *Session) request(ctx context.Context, verb string, body []byte) (*nats.Msg, error) {
	type attempt struct {
		role int // in s.roles
		m    *nats.Msg
		err  error
	}
	attempts := make(chan attempt, len(s.roles))
	for i, r := range s.roles {
		request := &nats.Msg{Subject: r(s.conn, verb), Data: body}
		go func() {
			m, err := s.watchers.Request(ctx, s.conn, request, func(err error) error {
				if refusal.OfSubscription(err) || refusal.OfPublish(err, request.Subject) {
					return err
				}
				return nil
			})
			attempts <- attempt{i, m, err}
		}()
	}
	failure := ErrNotServed
	var refused *nats.Msg
	for range s.roles {
		switch a := <-attempts; {
		case a.err == nil && a.role > 0 && readResponse(a.m, new(json.RawMessage)) != nil:
			refused = a.m
		case a.err == nil:
			s.roles = []role{s.roles[a.role]}
			return a.m, nil
		case refusal.OfSubscription(a.err):
			return nil, fmt.Errorf("the user may not receive the response: %w", a.err)
		case errors.Is(a.err, nats.ErrPermissionViolation):
			failure = a.err
		case !errors.Is(a.err, nats.ErrNoResponders) && !errors.Is(a.err, context.DeadlineExceeded):
			return nil, a.err
		}
	}
	if refused != nil {
		return refused, nil
	}
	return nil, failure
}
