package jetstream

import (
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// purgeResponse answers ACCOUNT.PURGE.
type purgeResponse struct {
	api.Response
	Initiated bool `json:"initiated,omitempty"`
}

// purgeAccount answers ACCOUNT.PURGE: it deletes every stream of an account, also of one that is no longer configured.
func purgeAccount(r *request) api.Answer {
	if _, imported := headerValue(r.header, "Nats-Request-Info"); imported {
		return nil // an export of the API does not hand out the rights of the system account
	}
	response := new(purgeResponse)
	response.Name("account_purge_response")
	if err := r.purge(r.args[0]); err != nil {
		response.Error = clientError(err, api.ErrStreamDelete)
	}
	response.Initiated = response.Error == nil
	return response
}

// purge deletes as many streams of an account as it can, and returns the first error.
func (r *request) purge(name string) error {
	if api.HasPathSeparator(name) {
		return api.ErrStreamGeneral.With("account name can not contain path separators")
	}
	js := r.js
	js.enabling.Lock()
	defer js.enabling.Unlock()
	var errs []error
	a := js.account(name)
	js.Log.Info("Purging the streams of an account", "account", name, "enabled", a != nil)
	if a != nil {
		a.changing.Lock()
		defer a.changing.Unlock()
		streams := slices.Collect(maps.Keys(a.offlineReasons()))
		for _, s := range a.all() {
			streams = append(streams, s.name)
		}
		for _, stream := range streams {
			errs = append(errs, a.delete(r, stream))
		}
	} else {
		errs = append(errs, r.purgeHeld(name))
	}
	if err := errors.Join(errs...); err != nil {
		js.Log.Warn("Some streams of an account could not be purged", "account", name, "error", err)
		return errs[slices.IndexFunc(errs, func(err error) bool { return err != nil })]
	}
	return nil
}

// purgeHeld deletes the streams of an account that is not enabled. The caller holds js.enabling.
func (r *request) purgeHeld(name string) (err error) {
	js := r.js
	js.mu.RLock()
	held := js.held[name]
	js.mu.RUnlock()
	var left []*engine.Stream
	for _, e := range held {
		e.Adopt(idle{})
		if failed := e.Delete(r); failed != nil {
			left, err = append(left, e), failed
		}
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	js.holdLocked(name, left)
	if absent := js.absent[name]; err == nil && len(absent) > 0 {
		return api.ErrStreamOfflineReason.With(notConfigured(absent[0].Store))
	}
	return err
}
