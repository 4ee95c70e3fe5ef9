package hostservice

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/broker/requester"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

// Services are the host services of one generation of a transform. They are safe for concurrent use.
type Services struct {
	// Tenant is the account that owns the transform, or empty for one of the operator. Set it before any call.
	Tenant string

	manager   *Manager
	payer     *budget.Account // of a tenant; otherwise nil
	transform string
	grants    config.Grants
	shadow    bool
	buckets   map[string]*bucketSet // the granted ones, by name
	counters  *counters             // nil unless granted

	mu sync.Mutex // guards all below
	// requesters has one for each account, so that a slow transform on the path of one's requests delays no other.
	requesters map[string]*requester.Requester
	preloaded  map[string][]*bucketCopy // by account
	topics     []*topic
	closed     bool
}

var _ host.Services = (*Services)(nil)

// Open returns the services that grants, which may be nil, allow the named transform. Those of a shadow run have no
// effect: they count apart, send no requests, and reach no other server. The caller must close them. payer
// is charged for their counters and copies of buckets, and may be nil.
func (m *Manager) Open(transform string, grants *config.Grants, shadow bool, payer *budget.Account) *Services {
	s := &Services{manager: m, payer: payer, transform: transform, shadow: shadow}
	if grants == nil {
		return s
	}
	s.grants = *grants
	s.buckets = make(map[string]*bucketSet)
	s.preloaded = make(map[string][]*bucketCopy)
	for _, name := range grants.KV {
		if s.buckets[name] == nil {
			s.buckets[name] = m.holdBucket(bucketSetKey{name, payer}, grants.KVMemory)
		}
	}
	switch {
	case grants.Counters && shadow:
		s.counters = new(counters)
	case grants.Counters:
		s.counters = m.holdCounters(transform)
	}
	return s
}

// Preload starts to copy the granted buckets of the accounts, once for each, and reports whether a look-up may still
// wait for one of them. It calls loaded on another goroutine when the copies that it has started are ready.
func (s *Services) Preload(accounts []string, loaded func()) (loading bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var started []*bucketCopy
	for _, account := range accounts {
		if s.preloaded[account] == nil {
			s.preloaded[account] = s.copiesFor(account)
			started = append(started, s.preloaded[account]...)
		}
		mayStartLater := len(s.buckets) > 0 && s.manager.isOnDemand(account)
		loading = loading || mayStartLater || slices.ContainsFunc(s.preloaded[account], (*bucketCopy).isLoading)
	}
	if loading && len(started) > 0 {
		go func() {
			for _, c := range started {
				<-c.settled
			}
			loaded()
		}()
	}
	return loading
}

// copiesFor returns the copies of the granted buckets of an account, and starts those that are missing.
func (s *Services) copiesFor(account string) (copies []*bucketCopy) {
	for _, set := range s.buckets {
		if c := set.copyFor(account); c != nil {
			copies = append(copies, c)
		}
	}
	return copies
}

// ForgetAccount releases what the services hold for an account that the server has forgotten, except for counters that
// have not expired.
func (s *Services) ForgetAccount(account string) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return
	}
	rq := s.requesters[account]
	delete(s.requesters, account)
	s.mu.Unlock()
	if rq != nil {
		rq.Close()
	}
	if s.counters != nil {
		s.counters.forget(account, s.manager.now())
	}
}

// Close releases what the services hold.
func (s *Services) Close() {
	s.mu.Lock()
	s.closed = true // after which the lists below do not change
	s.mu.Unlock()
	for _, rq := range s.requesters {
		rq.Close()
	}
	for _, t := range s.topics {
		t.service.Close()
	}
	for _, set := range s.buckets {
		s.manager.releaseBucket(set, s.grants.KVMemory)
	}
	switch {
	case s.counters != nil && s.shadow:
		s.counters.free()
	case s.counters != nil:
		s.manager.releaseCounters(s.transform)
	}
}

type accountKey struct{}

// WithAccount returns the context for the calls that a transform makes about a batch of an account.
func WithAccount(ctx context.Context, account string) context.Context {
	return context.WithValue(ctx, accountKey{}, account)
}

func accountOf(ctx context.Context) (string, error) {
	account, ok := ctx.Value(accountKey{}).(string)
	if !ok {
		return "", fmt.Errorf("%w: host services work only while a message is transformed", host.ErrNotGranted)
	}
	return account, nil
}

// GrantsEffects reports whether a service is granted that must not be called twice for one message.
func (s *Services) GrantsEffects() bool {
	return s.grants.Counters || len(s.grants.Ask) > 0 || len(s.grants.Publish) > 0
}

// GrantsCounters reports whether Increment is granted.
func (s *Services) GrantsCounters() bool { return s.grants.Counters }

// Lookup implements [host.Services].
func (s *Services) Lookup(ctx context.Context, bucket, key string) (value []byte, found bool, err error) {
	set := s.buckets[bucket]
	if set == nil {
		return nil, false, fmt.Errorf("%w: the bucket %.100q is not in grants.kv", host.ErrNotGranted, bucket)
	}
	account, err := accountOf(ctx)
	if err != nil {
		return nil, false, err
	}
	c := set.copyFor(account)
	if c == nil {
		return nil, false, host.ErrClosed
	}
	value, found, err = c.lookup(ctx, key)
	if own := s.grants.KVMemory; err == nil && own < set.limit() && c.size() > own { // another user allows more
		return nil, false, oversized(bucket, own)
	}
	return value, found, err
}

// Increment implements [host.Services].
func (s *Services) Increment(ctx context.Context, key string, delta int64, ttl time.Duration) (int64, error) {
	if s.counters == nil {
		return 0, fmt.Errorf("%w: grants.counters is not set", host.ErrNotGranted)
	}
	account, err := accountOf(ctx)
	if err != nil {
		return 0, err
	}
	if space := scratch.From(ctx); space != nil {
		traced := scratch.Of[tracedCounters](space, s.counters, account)
		return traced.increment(s.counters, account, key, delta, ttl, s.manager.now())
	}
	return s.counters.increment(account, s.payer, key, delta, ttl, s.manager.now())
}

// Ask implements [host.Speaker].
func (s *Services) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	if err := checkSubject("ask", s.grants.Ask, r.Subject); err != nil {
		return nil, err
	}
	account, err := accountOf(ctx)
	switch {
	case err != nil:
		return nil, err
	case r.Account != "" && r.Account != account:
		return nil, fmt.Errorf("%w: a request must be in the account of the message", host.ErrNotGranted)
	case s.shadow:
		return nil, fmt.Errorf("%w: a shadow run sends no requests", host.ErrNotGranted)
	}
	r.Account = account
	rq := s.requesterFor(account)
	if rq == nil {
		return nil, host.ErrClosed
	}
	contract.Of(s.manager.broker()).Transforms().NoteAsk(account, r.Subject)
	prefix := passOnMark(ctx, &r)
	var body []byte
	budget.Pause(ctx, func(ctx context.Context) { body, err = rq.RequestWithPrefix(ctx, &r, prefix) })
	if err != nil {
		return nil, fmt.Errorf("request on %q: %w", r.Subject, err)
	}
	return body, nil
}

// maxSubject is the longest subject of a request in bytes. It leaves room in a control line of the default size.
const maxSubject = broker.DefaultMaxControlLine / 2

// checkSubject returns an error unless the patterns of a grant let a driver send to a subject.
func checkSubject(grant string, patterns []string, name string) error {
	matches := func(pattern string) bool { return subject.Matches(pattern, name) }
	unprintable := func(r rune) bool { return r == ' ' || unicode.IsControl(r) }
	switch {
	case !slices.ContainsFunc(patterns, matches):
		return fmt.Errorf("%w: the subject %.100q is not in grants.%s", host.ErrNotGranted, name, grant)
	case reserved.NoDelegation.Covers([]byte(name)):
		return reservedError(name)
	case len(name) > maxSubject || !subject.ValidPublish(name) || strings.ContainsFunc(name, unprintable):
		return fmt.Errorf("%.100q is not a valid subject", name)
	}
	return nil
}

func reservedError(name string) error {
	return fmt.Errorf("%w: the subject %.100q is reserved", host.ErrNotGranted, name)
}

// requesterFor returns the requester of an account, or nil once the services are closed.
func (s *Services) requesterFor(account string) *requester.Requester {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	if s.requesters == nil {
		s.requesters = make(map[string]*requester.Requester)
	}
	if s.requesters[account] == nil {
		rq := s.manager.newRequester(s.manager.contract() + " " + s.transform)
		rq.ReachesServices = func(name []byte) bool { return !reserved.NoDelegation.Covers(name) } // after an import
		rq.Prepare = func(service *broker.Service) { contract.ServiceOf(service).SendForOthers() }
		rq.FailOnServiceError = s.manager.servesLogins()
		if s.Tenant != "" {
			rq.Admit = s.admit
		}
		s.requesters[account] = rq
	}
	return s.requesters[account]
}

// admit passes a tenant's request through the operator's publish transforms. The tenant's own could loop.
func (s *Services) admit(ctx context.Context, m transform.Message) (transform.Message, error) {
	isOwn := func(stage *pipeline.Stage) bool { return strings.HasPrefix(stage.Name, s.Tenant+"/") }
	return s.manager.delegate(s.Tenant).AdmitRequest(ctx, m, isOwn)
}
