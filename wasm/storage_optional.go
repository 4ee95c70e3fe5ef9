package wasm

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

// store is a guest's store with the optional parts of the contract.
type store struct {
	storage.Store
	applier *applier
	pending atomic.Int64 // addedMemory of the batches that are not done
}

// Submit implements storage.Store.
func (s *store) Submit(batch *storage.Batch, done func(error)) error {
	var size int64
	for i := range batch.Ops {
		size += addedMemory(&batch.Ops[i])
	}
	s.pending.Add(size)
	err := s.Store.Submit(batch, func(err error) {
		s.pending.Add(-size)
		done(err)
	})
	if err != nil {
		s.pending.Add(-size)
	}
	return err
}

// backlog returns the bytes that the broker has accepted and the guest has not stored yet.
func (s *store) backlog() int64 { return s.pending.Load() + s.applier.space.Backlog() }

// Features returns what the guest has announced.
func (s *store) Features() frame.StoreFeatures { return *s.applier.features.Load() }

// addGauge completes the opening of a store that is not in use yet. A guest can see neither its memory limit nor the
// free space of its folder, so the host watches those.
func (s *store) addGauge(opening *storage.Opening) {
	a := s.applier
	log := a.hostState.host.Log()
	opening.BatchBytes = s.Features().BatchBytes
	disk := &diskspace.Gauge{
		Paths: []string{a.hostState.grants.files.folder}, Log: log,
		Pending: func() int64 { return 2 * s.backlog() }, // a journal takes a second copy
	}
	var hostGauge storage.Gauge
	switch {
	case a.plugin.manifest.Storage.Capabilities&storage.Persistent == 0:
		a.usage = newMemoryUsage(a.program.limits.memory, int64(a.storeMemory.Load()))
		log.Info("The store is in its module's memory, and refuses messages beyond its capacity",
			"capacity", a.usage.capacity, "limits.memory", a.program.limits.memory)
		opening.BatchBytes = cmp.Or(opening.BatchBytes, int(a.usage.capacity/32))
		hostGauge = s.memoryCrowded
	case disk.Works():
		hostGauge = disk.Crowded
	case !s.Features().Gauge:
		return
	}
	opening.Gauge = func() bool { return hostGauge.Crowded() || s.guestCrowded() }
}

// guestCrowded reads the guest's own gauge, if it has one.
func (s *store) guestCrowded() bool {
	if !s.Features().Gauge {
		return false
	}
	var r frame.Reply
	q := frame.Question{Call: frame.Gauge, Context: frame.StoreContext{Backlog: s.backlog()}}
	err := s.applier.ask(&q, &r, func() {})
	return err == nil && r.Crowded // the next batch reports an error
}

// ReloadCredentials lets the guest check new credentials. After commit it uses them, as do later instances.
func (s *store) ReloadCredentials(_ context.Context, settings *option.Settings) (commit func(), err error) {
	a := s.applier
	text := option.WriteJSON(withDeclaredNames(settings.Written(), settings.Table())).Text
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.hostState.secrets
	a.hostState.secrets = settings.Redactor()
	err = a.tell(&frame.Question{Call: frame.PrepareCredentials, Settings: text})
	a.hostState.secrets = old
	if err != nil {
		return nil, redact.Replace(err, old)
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.config = settings
		a.settings = text
		a.hostState.secrets = settings.Redactor()
		if err := a.tell(&frame.Question{Call: frame.CommitCredentials}); err != nil {
			a.hostState.host.Log().Error("The plugin keeps its old credentials until it restarts", "error", err)
		}
	}, nil
}

// AnnounceShutdown tells the guest that the server has begun to shut down, if the guest has asked for that.
func (s *store) AnnounceShutdown(context.Context) error {
	if !s.Features().Shutdown {
		return nil
	}
	return s.applier.ask(&frame.Question{Call: frame.AnnounceShutdown}, new(frame.Reply), func() {})
}

// tell makes a call without a result, unless the instance has failed. The caller holds mu.
func (a *applier) tell(q *frame.Question) error {
	if a.instance == nil {
		return nil
	}
	return a.askLocked(q, new(frame.Reply), func() {})
}
