package jetstream

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// configuredAccounts returns the limits of the configured accounts that use JetStream.
func configuredAccounts(o *config.Options) map[string]AccountLimits {
	all := make(map[string]AccountLimits)
	for name, l := range configured.JetStreamAccounts(o) {
		limits := api.Unlimited()
		if l != nil {
			limits = api.Limits{
				MaxMemory: l.MaxMemory, MaxStorage: l.MaxStore,
				MaxStreams: int(l.MaxStreams), MaxConsumers: int(l.MaxConsumers),
				MaxAckPending: int(l.MaxAckPending), MaxBytesRequired: l.MaxBytesRequired,
				MemoryMaxStreamBytes: l.MemoryMaxStreamBytes, DiskMaxStreamBytes: l.DiskMaxStreamBytes,
			}
		}
		all[name] = AccountLimits{Limits: limits}
	}
	return all
}

// jwtLimits returns the JetStream limits of an account JWT.
func jwtLimits(a *auth.Account) (l AccountLimits) {
	for _, s := range a.Streams {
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

// applyJWTLimits enables or disables JetStream for an account according to its current JWT.
func (s *moduleService) applyJWTLimits(a *auth.Account) {
	js := s.running.Load()
	if js == nil || a.Name == s.Broker().SystemAccount() {
		return
	}
	if len(a.Streams) == 0 {
		s.withdrawn.Store(a.Name, true)
		js.Disable(a.Name)
		return
	}
	js.Enable(a.Name, jwtLimits(a))
}

// accountLoadTimeout bounds how long a start waits for the JWTs of accounts that own streams.
const accountLoadTimeout = 5 * time.Second

// enableJWTAccounts applies the limits of all loaded accounts, and loads the accounts that own streams.
func (s *moduleService) enableJWTAccounts(ctx context.Context, js *JetStream) {
	for _, a := range s.JWTAccounts().Known() {
		s.applyJWTLimits(a)
	}
	ctx, cancel := context.WithTimeout(ctx, accountLoadTimeout)
	defer cancel()
	for _, name := range js.Waiting() {
		if err := s.resolveAccount(ctx, name); err != nil {
			s.Logger.Warnf("Streams of account [%s] are offline until its JWT is loaded: %v", name, err)
		}
	}
}

// loadJWTAccount loads an account whose streams the cluster has assigned to this server, or which another server asks
// about.
func (s *moduleService) loadJWTAccount(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, accountLoadTimeout)
	defer cancel()
	if err := s.resolveAccount(ctx, name); err != nil {
		s.Logger.Debugf("Cannot load account [%s] for JetStream: %v", name, err)
	}
}

// resolveAccount loads a JWT account. It is withdrawn if it has expired, or is unknown to a resolver that follows
// deletions. In any other resolver it may be missing by accident.
func (s *moduleService) resolveAccount(ctx context.Context, name string) error {
	err := s.JWTAccounts().Load(ctx, name)
	resolver := s.Options().Operator.Resolver
	followsDeletions := resolver != nil && (resolver.AllowDelete || resolver.Type == config.ResolverCache)
	isDeleted := followsDeletions && errors.Is(err, auth.ErrUnknownAccount)
	if isDeleted || errors.Is(err, auth.ErrAccountExpired) {
		s.withdrawn.Store(name, true)
	}
	return err
}
