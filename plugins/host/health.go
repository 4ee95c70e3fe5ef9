package host

import (
	"context"
	"errors"
	"hash/maphash"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// Outage describes an authenticator that has only failed since its last verdict. Internal use: only the server needs
// it.
type Outage struct {
	Name  string
	Since time.Time // zero if it still decides the logins that do not need its backend
	Cause string
	// Confirmed is false if the failures are old, or if one client can have caused them under several names.
	Confirmed bool
	// Until is the time of the latest failure, if only its age or a later probe keeps the outage from being confirmed.
	// Otherwise it is zero.
	Until time.Time
	// Authorizing is set if the failures are those of decisions on subjects, and not of logins.
	Authorizing bool
}

// seenAt returns o with the certainty that a failure with a general cause still gives.
func (o Outage) seenAt(latest, now time.Time) Outage {
	if now.Sub(latest) < outageMemory {
		o.Confirmed = true
	} else {
		o.Until = latest
	}
	return o
}

// Outages returns those of the current chain. Internal use: only the server needs it.
func (a *Authentication) Outages() (all []Outage) {
	c := a.current.Load()
	if c == nil {
		return nil
	}
	for _, g := range c.links {
		if o, failing := g.outage(a.environment.Now()); failing {
			o.Name = g.name
			all = append(all, o)
		}
	}
	return all
}

// LoginTimes calls report for each authenticator of the current chain. failed is its latest failure since its last
// verdict, and recovered the latest verdict that has ended failures. Either may be zero. Internal use: only the server
// needs it.
func (a *Authentication) LoginTimes(report func(name string, failed, recovered time.Time)) {
	c := a.current.Load()
	if c == nil {
		return
	}
	for _, g := range c.links {
		g.health.mu.Lock()
		failed, recovered := g.health.failures.last, g.health.recovered
		g.health.mu.Unlock()
		report(g.name, failed, recovered)
	}
}

// inheritOutages continues those of a generation with the same settings.
func (g *generation) inheritOutages(former *generation) {
	former.health.mu.Lock()
	g.health.recovered = former.health.recovered // no login uses g yet
	former.health.mu.Unlock()
	g.probes.follow(g.health.inherit(&former.health.failureRecord))
	g.probes.follow(g.questionHealth.inherit(&former.questionHealth.failureRecord))
}

// outage returns the link's first confirmed outage, or else its first one.
func (g *generation) outage(now time.Time) (_ Outage, failing bool) {
	if !g.isPluginDown() {
		g.health.endPluginOutage()
		g.questionHealth.endPluginOutage()
	}
	var all []Outage
	if o, found := g.health.outage(now); found {
		all = append(all, o)
	}
	if at, cause := outage.Noted(g.notes); cause != nil {
		all = append(all, Outage{Cause: cause.Error()}.seenAt(at, now))
	}
	if o, found := g.questionHealth.outage(now); found {
		all = append(all, o)
	}
	if len(all) == 0 {
		return Outage{}, false
	}
	confirmed := slices.IndexFunc(all, func(o Outage) bool { return o.Confirmed })
	return all[max(confirmed, 0)], true
}

// degradable is a compiled-in authenticator that can work with a second choice of backend.
type degradable interface {
	// Degradation returns what is amiss although logins work, and the remedy. Both are "" if there is nothing.
	Degradation() (summary, advice string)
}

// Degradations calls report for each authenticator of the current chain that works with a second choice of backend.
// Internal use: only the server needs it.
func (a *Authentication) Degradations(report func(name, summary, advice string)) {
	c := a.current.Load()
	if c == nil {
		return
	}
	for _, g := range c.links {
		d, canDegrade := g.authenticator.(degradable)
		if !canDegrade {
			continue
		}
		if summary, advice := d.Degradation(); summary != "" {
			report(g.name, summary, advice)
		}
	}
}

const (
	// several is the number of users, or of addresses, from which failures are taken to have a common cause.
	several = 2
	// outageMemory is how long after the last failure an outage is taken to go on. Then its state is unknown. It
	// outlasts the two minutes of the alert TrellisDependencyDown, which must fire also if logins are rare.
	outageMemory = 3 * time.Minute
)

// failureRecord has the failures of a link's logins, or of its questions. It is safe for concurrent use.
type failureRecord struct {
	mu       sync.Mutex
	failures failureSeries
}

// inherit copies the failures of another record, and returns the latest one, or nil.
func (h *failureRecord) inherit(former *failureRecord) error {
	former.mu.Lock()
	f := former.failures
	f.users = slices.Clone(f.users)
	f.addresses = slices.Clone(f.addresses)
	former.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures = f
	return f.cause
}

// linkHealth tells an outage of a link from the failures that a client's input causes. It is safe for concurrent use.
type linkHealth struct {
	failureRecord
	accepted    [1024]uint64 // fingerprints of recently accepted attempts, by their remainder; guarded by mu
	hasAnswered bool         // guarded by mu
	recovered   time.Time    // of the latest verdict that has ended failures; guarded by mu
}

// failureSeries describes the failures since the last verdict.
type failureSeries struct {
	first, last time.Time
	cause       error // of the latest failure
	// blameless is set if the input of an attempt cannot be the cause.
	blameless bool
	// reached is set if a probe has reached a backend that the latest failure could not.
	reached   bool
	users     []uint64 // fingerprints; at most several
	addresses []netip.Addr
}

var fingerprintSeed = maphash.MakeSeed()

func fingerprint(a *auth.Attempt) uint64 {
	var certificate string
	if a.TLS != nil && len(a.TLS.PeerCertificates) > 0 {
		certificate = string(a.TLS.PeerCertificates[0].Signature)
	}
	return maphash.Comparable(fingerprintSeed,
		[...]string{a.User, a.Password, a.Token, a.NKey, a.JWT, a.Name, certificate})
}

// record notes the result of an attempt. "Not mine" proves nothing, since a driver may say so without its backend.
func (h *linkHealth) record(attempt *auth.Attempt, res result, now func() time.Time) {
	notCalled := res.cached || errors.Is(res.err, wait.ErrQueueTimeout) || errors.Is(res.err, context.Canceled)
	undecided := res.err == nil && res.verdict.Outcome == auth.NotMine
	if notCalled || undecided || outage.IsInvalidVerdict(res.err) {
		return
	}
	input := fingerprint(attempt)
	h.mu.Lock()
	defer h.mu.Unlock()
	slot := &h.accepted[input%uint64(len(h.accepted))]
	if res.err != nil {
		h.failures.add(attempt, res.err, now())
		h.failures.blameless = h.failures.blameless || *slot == input
		return
	}
	if h.failures.cause != nil {
		h.recovered = now()
	}
	h.failures = failureSeries{}
	h.hasAnswered = true
	if res.verdict.Outcome == auth.Accept {
		*slot = input
	}
}

func (f *failureSeries) add(attempt *auth.Attempt, err error, now time.Time) {
	if f.cause == nil {
		f.first = now
	}
	f.extend(err, now)
	user := attempt
	if attempt.User != "" {
		user = &auth.Attempt{User: attempt.User}
	}
	f.users = addUpToSeveral(f.users, fingerprint(user))
	f.addresses = addUpToSeveral(f.addresses, attempt.Remote.Addr())
}

// extend makes a failure the latest one.
func (f *failureSeries) extend(err error, now time.Time) {
	f.last = now
	f.cause = err
	f.reached = false
	f.blameless = f.blameless || outage.IsUnreachable(err) || outage.IsUnavailable(err)
}

// judge returns o with the certainty that the failures still give, if they have a general cause.
func (f *failureSeries) judge(o Outage, now time.Time) Outage {
	if f.reached { // only a verdict shows that it also works
		o.Until = f.last
		return o
	}
	return o.seenAt(f.last, now)
}

func addUpToSeveral[T comparable](set []T, item T) []T {
	if len(set) == several || slices.Contains(set, item) {
		return set
	}
	return append(set, item)
}

func (h *linkHealth) outage(now time.Time) (_ Outage, failing bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := &h.failures
	if !f.blameless && len(f.users) < several {
		return Outage{}, false
	}
	o := Outage{Since: f.first, Cause: f.cause.Error()}
	if isGeneral := f.blameless || len(f.addresses) == several || !h.hasAnswered; isGeneral {
		return f.judge(o, now), true
	}
	return o, true
}

// questionHealth records the questions that have failed since a link's last decision. It is safe for concurrent use.
type questionHealth struct{ failureRecord }

func (h *questionHealth) record(r *auth.Request, res result, now func() time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case res.err == nil:
		h.failures = failureSeries{}
	case !errors.Is(res.err, context.Canceled):
		h.failures.add(&auth.Attempt{User: r.User}, res.err, now())
	}
}

// outage reports any failure, because only a user who has logged in can cause one.
func (h *questionHealth) outage(now time.Time) (_ Outage, failing bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := &h.failures
	if f.cause == nil {
		return Outage{}, false
	}
	o := Outage{Since: f.first, Cause: f.cause.Error(), Authorizing: true}
	hasRetryFailed := f.last.Sub(f.first) >= time.Second
	if isGeneral := f.blameless || len(f.users) == several || hasRetryFailed; isGeneral {
		return f.judge(o, now), true
	}
	return o, now.Sub(f.last) < outageMemory
}
