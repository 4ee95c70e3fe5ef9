package hostservice

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/host"
)

// NewLoginManager returns a manager for authenticators, whose copies of buckets answer only while they are known to be
// current. It calls changed, one call at a time, when look-ups would have other results or would begin to fail.
func NewLoginManager(
	broker func() *broker.Broker, now func() time.Time, log *slog.Logger, changed func(Changes),
) *Manager {
	m := NewManager(broker, now, log)
	m.changes = &changeLog{report: changed}
	return m
}

// LoginServices are the host services of one generation of an authenticator. They are safe for concurrent use.
type LoginServices struct {
	manager   *Manager
	load      func(ctx context.Context, account string) error
	byAccount map[string]*Services
	counting  *Services // has the counters, which belong to no account
}

// OpenLogins returns the services that grants allow the named authenticator. load makes sure that an account is
// loaded. The caller must close them.
func (m *Manager) OpenLogins(
	name string, grants *config.Grants, load func(ctx context.Context, account string) error,
) *LoginServices {
	s := &LoginServices{manager: m, load: load, byAccount: make(map[string]*Services)}
	s.counting = m.Open(name, &config.Grants{Counters: grants != nil && grants.Counters}, false, nil)
	for account, granted := range ByAccount(grants) {
		s.byAccount[account] = m.Open(name, granted, false, nil)
	}
	return s
}

// ByAccount splits the grants of an authenticator, whose entries are "ACCOUNT/name". grants may be nil.
func ByAccount(grants *config.Grants) map[string]*config.Grants {
	if grants == nil {
		return nil
	}
	split := make(map[string]*config.Grants)
	of := func(entry string) (*config.Grants, string) {
		account, name, _ := strings.Cut(entry, "/")
		if split[account] == nil {
			split[account] = &config.Grants{KVMemory: grants.KVMemory}
		}
		return split[account], name
	}
	for _, entry := range grants.KV {
		g, bucket := of(entry)
		g.KV = append(g.KV, bucket)
	}
	for _, entry := range grants.Ask {
		g, pattern := of(entry)
		g.Ask = append(g.Ask, pattern)
	}
	return split
}

// Close releases what the services hold.
func (s *LoginServices) Close() {
	s.counting.Close()
	for _, services := range s.byAccount {
		services.Close()
	}
}

// Lookup reads a key of the bucket "ACCOUNT/bucket", and notes that in the [Call] of ctx.
func (s *LoginServices) Lookup(ctx context.Context, bucket, key string) (value []byte, found bool, err error) {
	call, ok := ctx.Value(callKey{}).(*Call)
	if !ok {
		return nil, false, fmt.Errorf("%w: look-ups work only while an attempt is authenticated", host.ErrNotGranted)
	}
	value, found, err = s.lookup(ctx, call, bucket, key)
	if err != nil {
		err = fmt.Errorf("look-up in %.100q: %w", bucket, err)
		call.failure.CompareAndSwap(nil, new(err))
	}
	return value, found, err
}

func (s *LoginServices) lookup(ctx context.Context, call *Call, name, key string) ([]byte, bool, error) {
	account, bucket, _ := strings.Cut(name, "/")
	services := s.byAccount[account]
	if services == nil || services.buckets[bucket] == nil {
		return nil, false, fmt.Errorf("%w: the bucket is not in grants.kv", host.ErrNotGranted)
	}
	// The note precedes the read, so that no change after the read can miss it.
	read := []keyID{idOf(account, bucket, anyKey), idOf(account, bucket, key)}
	call.Reads.add(read...)
	if call.login != nil {
		call.login.add(read...)
	}
	if _, started := services.buckets[bucket].copies.Load(account); !started {
		err := s.prepare(ctx, account)
		if err != nil {
			return nil, false, err
		}
	}
	return services.Lookup(WithAccount(ctx, account), bucket, key)
}

// Increment adds to one of the authenticator's counters.
func (s *LoginServices) Increment(ctx context.Context, key string, delta int64, ttl time.Duration) (int64, error) {
	return s.counting.Increment(WithAccount(ctx, ""), key, delta, ttl)
}

// Ask sends a request. Unless that names its account, its subject is "ACCOUNT/subject".
func (s *LoginServices) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	if r.Account == "" {
		r.Account, r.Subject, _ = strings.Cut(r.Subject, "/")
	}
	services := s.byAccount[r.Account]
	if services == nil {
		return nil, fmt.Errorf("%w: want ACCOUNT/subject with an account of grants.ask", host.ErrNotGranted)
	}
	err := checkSubject("ask", services.grants.Ask, r.Subject)
	if err == nil {
		err = s.prepare(ctx, r.Account)
	}
	if err != nil {
		return nil, err
	}
	return services.Ask(WithAccount(ctx, r.Account), r)
}

// prepare returns an error unless requests can be sent in an account.
func (s *LoginServices) prepare(ctx context.Context, account string) error {
	if s.manager.broker == nil || s.manager.broker() == nil {
		return fmt.Errorf("%w: host services need a running server", host.ErrNotReady)
	}
	return s.load(ctx, account)
}

type (
	loginKey struct{}
	callKey  struct{}
)

// WithLogin returns the context for the authentication of a connection, whose look-ups are added to reads.
func WithLogin(ctx context.Context, reads *Reads) context.Context {
	return context.WithValue(ctx, loginKey{}, reads)
}

// AddToLogin adds to the login of ctx the reads of a result that it shares with others. reads may be nil.
func AddToLogin(ctx context.Context, reads *Reads) {
	if login, ok := ctx.Value(loginKey{}).(*Reads); ok {
		login.add(reads.list()...)
	}
}

// Call records the look-ups of one call of an authenticator.
type Call struct {
	Reads   Reads
	login   *Reads // or nil
	failure atomic.Pointer[error]
	missing missingKeys
}

// BeginCall returns the context for a call of an authenticator, and its record.
func BeginCall(ctx context.Context) (context.Context, *Call) {
	call := new(Call)
	call.login, _ = ctx.Value(loginKey{}).(*Reads)
	return context.WithValue(ctx, callKey{}, call), call
}

// Failure returns the error of the first look-up that has failed, or nil.
func (c *Call) Failure() error {
	if err := c.failure.Load(); err != nil {
		return *err
	}
	return nil
}
