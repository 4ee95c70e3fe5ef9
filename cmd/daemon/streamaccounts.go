package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// streamAccounts are the configured accounts that use JetStream. Where no accounts are configured, the default one does.
func streamAccounts(o *config.Options) map[string]jetstream.AccountLimits {
	all := make(map[string]jetstream.AccountLimits)
	alone := !operated(o)
	for _, a := range o.Accounts {
		if a.Name != o.System.Account && a.Name != config.SystemAccount {
			alone = false
		}
		if l := a.JetStream; l != nil {
			all[a.Name] = jetstream.AccountLimits{Limits: api.Limits{
				MaxMemory: l.MaxMemory, MaxStorage: l.MaxStore, MaxStreams: int(l.MaxStreams), MaxConsumers: int(l.MaxConsumers),
				MaxAckPending: int(l.MaxAckPending), MaxBytesRequired: l.MaxBytesRequired,
				MemoryMaxStreamBytes: l.MemoryMaxStreamBytes, DiskMaxStreamBytes: l.DiskMaxStreamBytes,
			}}
		}
	}
	if alone {
		all[config.DefaultAccount] = jetstream.AccountLimits{Limits: api.Unlimited()}
	}
	return all
}

// documentedLimits are what the document of an account says about its streams.
func documentedLimits(a *auth.Account) (l jetstream.AccountLimits) {
	for _, s := range a.Streams {
		limits := api.Limits{
			MaxMemory: s.MaxMemory, MaxStorage: s.MaxStorage, MaxStreams: int(s.MaxStreams), MaxConsumers: int(s.MaxConsumers),
			MaxAckPending: int(orUnlimited(s.MaxAckPending)), MaxBytesRequired: s.BytesRequired,
			MemoryMaxStreamBytes: orUnlimited(s.MaxStreamMemory), DiskMaxStreamBytes: orUnlimited(s.MaxStreamStorage),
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

// documented has an account use JetStream, or not, as its document says by now.
func (s *server) documented(a *auth.Account) {
	js := s.jetstream.Load()
	if js == nil || a.Name == s.broker.SystemAccount() {
		return
	}
	if len(a.Streams) == 0 {
		js.Disable(a.Name)
		return
	}
	js.Enable(a.Name, documentedLimits(a))
}

// loadStreamAccounts bounds how long a start waits for the documents of accounts that have streams.
const loadStreamAccounts = 5 * time.Second

// enableDocumented is documented for all accounts that are known, and for those that have streams.
func (s *server) enableDocumented(ctx context.Context, js *jetstream.JetStream) {
	if !operated(s.options) {
		return
	}
	for _, a := range s.keeper.Known() {
		s.documented(a)
	}
	ctx, cancel := context.WithTimeout(ctx, loadStreamAccounts)
	defer cancel()
	for _, name := range js.Waiting() {
		if err := s.keeper.Load(ctx, name); err != nil {
			s.log.Warnf("The streams of account [%s] wait for it: %v", name, err)
		}
	}
}

// joinDomain has all accounts answer to the server's domain: those without JetStream are told so by that name, too.
func joinDomain(d *account.Definitions, o *config.Options) error {
	if !hasStreams(o) || o.JetStream.Domain == "" {
		return nil
	}
	_, implied := streamAccounts(o)[config.DefaultAccount]
	if implied && !slices.ContainsFunc(d.Accounts, func(a account.Definition) bool { return a.Name == config.DefaultAccount }) {
		d.Accounts = append(d.Accounts, account.Definition{Name: config.DefaultAccount, Limits: account.Unlimited()})
	}
	var errs []error
	for i := range d.Accounts {
		errs = append(errs, jetstream.JoinDomain(&d.Accounts[i], o.JetStream.Domain))
	}
	return errors.Join(errs...)
}
