package jetstream

import (
	"cmp"
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// accountInfo handles INFO.
func (r *request) accountInfo(response *api.AccountInfoResponse) error {
	a := r.account
	l := a.limits.Load()
	info := &api.AccountInfo{
		Usage:  a.totals(l.Limits),
		Domain: r.js.Domain,
		API:    api.Calls{Level: api.Level, Total: a.calls.total.Load(), Errors: a.calls.errors.Load()},
	}
	if l.Tiers != nil {
		info.Tiers = make(map[string]api.Usage, len(l.Tiers))
		for tier, limits := range l.Tiers {
			info.Tiers[tier] = api.Usage{Limits: limits}
		}
		if tier := l.tier(servedReplicas); info.Streams > 0 {
			info.Tiers[tier] = a.totals(l.Tiers[tier])
		}
	}
	response.AccountInfo = info
	return nil
}

type accountPurgeResponse struct {
	api.Response
	Initiated bool `json:"initiated,omitempty"`
}

// purgeAccount handles ACCOUNT.PURGE, which deletes every stream of an account, even one that is no longer configured.
func (r *request) purgeAccount() api.Answer {
	response := new(accountPurgeResponse)
	response.Name("account_purge_response")
	err := r.unavailable
	if err == nil {
		err = r.js.purgeAccount(r, r.arg(0))
		r.js.env.PublishEvent(r.js.Broker.SystemAccount(), api.PurgedSubject, func() any { return r.arg(0) })
	}
	if err == nil && r.js.purged != nil {
		err = r.js.purged(r, r.arg(0))
	}
	if err != nil {
		response.Error = wire.ClientError(err, api.ErrStreamDelete)
	}
	response.Initiated = response.Error == nil
	return response
}

// purgeAccount deletes as many streams of an account as it can, and returns the first error.
func (js *JetStream) purgeAccount(ctx context.Context, name string) error {
	if api.HasPathSeparator(name) {
		return api.ErrStreamGeneral.With("account name can not contain path separators")
	}
	if js.cluster != nil {
		js.Log.Info("Purging the streams of an account", "account", name)
		return js.cluster.purgeAccount(ctx, name)
	}
	js.enableMu.Lock()
	defer js.enableMu.Unlock()
	var errs []error
	a := js.account(name)
	js.Log.Info("Purging the streams of an account", "account", name, "enabled", a != nil)
	if a != nil {
		a.changeMu.Lock()
		defer a.changeMu.Unlock()
		for offline := range a.offlineReasons() {
			errs = append(errs, a.deleteStream(ctx, offline))
		}
		for _, s := range a.sortedStreams() {
			errs = append(errs, a.deleteStream(ctx, s.Name))
		}
	} else {
		errs = append(errs, js.purgeUnserved(ctx, name))
	}
	errs = append(errs, js.checkNoHiddenStreams())
	if err := errors.Join(errs...); err != nil {
		js.Log.Warn("Failed to purge some streams of an account", "account", name, "error", err)
	}
	return cmp.Or(errs...)
}

// checkNoHiddenStreams returns an error if an offline store has streams whose accounts are unknown, because the store
// encrypts their names.
func (js *JetStream) checkNoHiddenStreams() error {
	if stores := js.Engine.OfflineEncryptedStores(); len(stores) > 0 {
		return api.ErrStreamOfflineReason.With(storeNotConfigured(stores[0]))
	}
	if js.stores == nil {
		return nil
	}
	for name := range js.stores.Missing() {
		if js.stores.Locked(name) {
			return api.ErrStreamOfflineReason.With(&streamhost.NoStoreError{Store: name, Locked: true})
		}
	}
	return nil
}

// purgeUnserved deletes the streams of an account that is not enabled. The caller holds js.enableMu.
func (js *JetStream) purgeUnserved(ctx context.Context, name string) (err error) {
	js.mu.RLock()
	streams := js.unserved[name]
	js.mu.RUnlock()
	var remaining []*engine.Stream
	for _, e := range streams {
		e.Adopt(intake.Offline{})
		if failure := e.Delete(ctx); failure != nil {
			remaining, err = append(remaining, e), failure
		}
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	js.setUnservedLocked(name, remaining)
	if missing := js.withoutStore(name); err == nil && len(missing) > 0 {
		return api.ErrStreamOfflineReason.With(storeNotConfigured(missing[0].Store))
	}
	return err
}
