package jetstream

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

// configuredAccounts returns the limits of the configured accounts that use JetStream.
func configuredAccounts(o *config.Options) map[string]AccountLimits {
	all := make(map[string]AccountLimits)
	for name, l := range configured.JetStreamAccounts(o) {
		all[name] = writtenLimits(l)
	}
	return all
}

// writtenLimits converts the limits of the configuration. nil means none.
func writtenLimits(l *config.AccountJetStream) AccountLimits {
	if l == nil {
		return AccountLimits{Limits: api.Unlimited()}
	}
	return AccountLimits{
		MaxMemory: l.MaxMemory, MaxStorage: l.MaxStore,
		MaxStreams: int(l.MaxStreams), MaxConsumers: int(l.MaxConsumers),
		MaxAckPending: int(l.MaxAckPending), MaxBytesRequired: l.MaxBytesRequired,
		MemoryMaxStreamBytes: l.MemoryMaxStreamBytes, DiskMaxStreamBytes: l.DiskMaxStreamBytes}
}

// dynamicLimits returns the JetStream limits of an account that is not configured.
func dynamicLimits(streams []auth.StreamLimits) (l AccountLimits) {
	for _, s := range streams {
		limits := api.Limits{
			MaxMemory: s.MaxMemory, MaxStorage: s.MaxStorage,
			MaxStreams: int(s.MaxStreams), MaxConsumers: int(s.MaxConsumers),
			MaxAckPending: int(orUnlimited(s.MaxAckPending)), MaxBytesRequired: s.BytesRequired,
			MemoryMaxStreamBytes: orUnlimited(s.MaxStreamMemory),
			DiskMaxStreamBytes:   orUnlimited(s.MaxStreamStorage),
		}
		if s.Tier == "" {
			l.Limits = limits
			continue
		}
		if l.Tiers == nil {
			l.Tiers = make(map[string]api.Limits)
		}
		l.Tiers[s.Tier] = limits
	}
	return l
}

// orUnlimited returns -1 for an optional limit that a JWT leaves unset.
func orUnlimited(limit int64) int64 {
	if limit <= 0 {
		return -1
	}
	return limit
}

// accountChanged makes JetStream follow an account that is not configured. Calls may overtake each other, so it reads
// the current definition.
func (s *moduleService) accountChanged(a *auth.Account) {
	s.accountsMu.Lock()
	defer s.accountsMu.Unlock()
	if js := s.running.Load(); js != nil && !s.Accounts().IsConfigured(a.Name) {
		s.followLocked(js, a.Name)
	}
}

// followLocked gives an account the limits of its dynamic definition, or disables JetStream for it if it has none.
func (s *moduleService) followLocked(js *JetStream, name string) {
	a, defined := s.Accounts().Lookup(name)
	if defined {
		s.unreachable.Delete(name)
	}
	if defined && len(a.Streams()) > 0 && name != s.Broker().SystemAccount() {
		js.Enable(name, dynamicLimits(a.Streams()))
		return
	}
	if configured.OperatorMode(s.Options()) {
		s.withdrawn.Store(name, true)
	}
	js.Disable(name)
}

// applyAccounts enables JetStream for exactly the defined accounts that use it.
func (s *moduleService) applyAccounts(js *JetStream, o *config.Options) {
	s.accountsMu.Lock()
	defer s.accountsMu.Unlock()
	listed := configuredAccounts(o)
	for _, a := range js.sortedAccounts() {
		if _, kept := listed[a.name]; !kept {
			s.followLocked(js, a.name)
		}
	}
	for name, limits := range listed {
		js.Enable(name, limits)
	}
	for _, a := range s.Accounts().Accounts() {
		if !s.Accounts().IsConfigured(a.Name()) {
			s.followLocked(js, a.Name())
		}
	}
}

// usesAccount implements wiring.AccountUse. Streams that are not served count too: they return when the resolver
// announces their account again, which it can do only for a loaded one.
func (s *moduleService) usesAccount(name string) bool {
	js := s.running.Load()
	return s.hasStreams(name) || js != nil && js.hasUnservedStreams(name)
}

func (js *JetStream) hasUnservedStreams(account string) bool {
	js.mu.RLock()
	defer js.mu.RUnlock()
	_, found := js.unserved[account]
	return found
}

// purgeTransforms implements Options.purged. The transforms would otherwise run for the next tenant of that name.
func (s *moduleService) purgeTransforms(ctx context.Context, account string) error {
	deployments, found := module.Find[wiring.Deployments](s.Contract())
	if !found {
		return nil
	}
	if err := deployments.Purge(ctx, account); err != nil {
		return api.ErrStreamGeneral.With("the streams are deleted, but not all deployed transforms; purge again: " +
			err.Error())
	}
	return nil
}

// hasStreams reports whether an account has streams in the cluster, or served ones on a single server.
func (s *moduleService) hasStreams(name string) bool {
	js := s.running.Load()
	if js == nil {
		return false
	}
	if js.cluster != nil && js.cluster.Meta.Index(name) != nil {
		return true
	}
	a := js.account(name)
	return a != nil && !a.empty()
}

const (
	// accountLoadTimeout bounds how long a start, a reload or a request waits for the resolver.
	accountLoadTimeout = 5 * time.Second
	// accountRetryPause is the time between two attempts to load the accounts that an outage has kept offline.
	accountRetryPause = 2 * time.Second
)

// loadOwners loads the accounts of a single server's stored streams. It goes on in the background with those that the
// resolver fails to answer for.
func (s *moduleService) loadOwners(ctx context.Context, js *JetStream) {
	warn := func(name string, err error) {
		s.Logger.Warnf("Streams of account [%s] are offline until its JWT is loaded: %v", name, err)
	}
	if !configured.OperatorMode(s.Options()) {
		warn = func(name string, err error) {
			s.Logger.Warnf("Streams of account [%s] are offline until it is resolved: %v", name, err)
		}
	}
	pending := s.loadAccounts(ctx, js.Waiting(), warn)
	if len(pending) == 0 {
		return
	}
	round := s.retryRound.Add(1)
	js.background(func(ctx context.Context) {
		for len(pending) > 0 && wait.SleepOn(ctx, js.Clock, accountRetryPause) && s.retryRound.Load() == round {
			pending = s.loadAccounts(ctx, pending, func(string, error) {})
		}
	})
}

// loadAccounts loads accounts within one timeout, and returns those that an outage has left out. The one that was
// asked for last comes last, so that an account which the resolver never answers for does not hold up the others.
func (s *moduleService) loadAccounts(ctx context.Context, names []string, failed func(string, error)) []string {
	ctx, cancel := context.WithTimeout(ctx, accountLoadTimeout)
	defer cancel()
	var asked, late []string
	for _, name := range names {
		isLate := ctx.Err() != nil
		err := s.resolveAccount(ctx, name)
		if err != nil {
			failed(name, err)
		}
		switch {
		case !outage.Is(err):
		case isLate:
			late = append(late, name)
		default:
			asked = append(asked, name)
		}
	}
	return append(late, asked...)
}

// loadAccount loads an account whose streams the cluster has assigned to this server, or which another server asks
// about.
func (s *moduleService) loadAccount(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, accountLoadTimeout)
	defer cancel()
	if err := s.resolveAccount(ctx, name); err != nil {
		s.Logger.Debugf("Cannot load account [%s] for JetStream: %v", name, err)
	}
}

// resolveAccount loads an account, and records why that fails. In operator mode it is withdrawn if it has expired, or
// is unknown to a resolver that follows deletions. In any other resolver it may be missing by accident.
func (s *moduleService) resolveAccount(ctx context.Context, name string) error {
	err := s.JWTAccounts().Load(ctx, name)
	if outage.Is(err) {
		s.unreachable.Store(name, true)
	} else {
		s.unreachable.Delete(name)
	}
	resolver := s.Options().Operator.Resolver
	followsDeletions := resolver != nil && (resolver.AllowDelete || resolver.Type == config.ResolverCache)
	isDeleted := followsDeletions && errors.Is(err, auth.ErrUnknownAccount)
	hasExpired := errors.Is(err, auth.ErrAccountExpired)
	if isDeleted || hasExpired {
		s.withdrawn.Store(name, true)
	}
	if hasExpired {
		s.expired.Store(name, true)
	}
	return err
}

// isExpired implements Options.isExpired.
func (s *moduleService) isExpired(name string) bool {
	if _, isLoaded := s.Accounts().Lookup(name); isLoaded {
		return s.JWTAccounts().Expired(name) && s.hasStreams(name)
	}
	return hasKey(&s.expired, name)
}
