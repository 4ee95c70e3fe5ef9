package rollout

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// checkInterval is how often a reservation is checked with its coordinator, and the first delay of a retry.
	checkInterval = time.Second
	maxRetryDelay = 30 * time.Second
)

// maintain does the background work until the manager is closed. It sleeps while there is none.
func (m *Manager) maintain() {
	backoff := wait.Backoff{First: checkInterval, Limit: maxRetryDelay}
	var retryAt time.Time
	logged := ""
	for woken := true; ; {
		for _, r := range m.reserved() {
			m.checkReservation(m.ctx, r)
		}
		if woken || !retryAt.IsZero() && !time.Now().Before(retryAt) {
			err := m.repair(m.ctx)
			retryAt = time.Time{}
			if err == nil {
				backoff.Reset()
				logged = ""
			} else {
				retryAt = time.Now().Add(backoff.Next())
			}
			if err != nil && err.Error() != logged && m.ctx.Err() == nil {
				logged = err.Error()
				m.Log.Error("The deployed transforms are not up to date; trying again", "error", err)
			}
		}
		m.collect(m.ctx)
		woken = false
		select {
		case <-m.wake:
			woken = true
		case <-m.scheduled:
		case <-m.nextRound(retryAt):
		case <-m.ctx.Done():
			return
		}
	}
}

// nextRound returns a channel for the next time at which there is work, or nil if there is none.
func (m *Manager) nextRound(retryAt time.Time) <-chan time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	times := []time.Time{retryAt, m.collectAt}
	if len(m.reservations) > 0 {
		times = append(times, time.Now().Add(checkInterval))
	}
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) == 0 {
		return nil
	}
	return time.After(time.Until(slices.MinFunc(times, time.Time.Compare)))
}

// repair brings the entries up to date.
func (m *Manager) repair(ctx context.Context) error {
	if m.Cluster == nil || !m.Cluster.Meta.Current() {
		return errors.Join(m.retryPlaceholders(ctx), m.reopenOutdated(ctx), m.retryCopies(ctx))
	}
	if err := m.reconcile(ctx, false); err != nil {
		return err
	}
	return errors.Join(m.retryPlaceholders(ctx), m.reopenOutdated(ctx), m.adoptAll(ctx), m.retryCopies(ctx))
}

// adoptAll commits the records that come from outside the cluster.
func (m *Manager) adoptAll(ctx context.Context) error {
	var errs []error
	for _, e := range m.snapshot() {
		if e.Cluster != m.Cluster.Meta.ID() && !m.isObserver() {
			errs = append(errs, m.adopt(ctx, e))
		}
	}
	return errors.Join(errs...)
}

// collectSoonLocked schedules the deletion of unused modules, unless an earlier one is scheduled.
func (m *Manager) collectSoonLocked(delay time.Duration) {
	if at := time.Now().Add(delay); m.collectAt.IsZero() || at.Before(m.collectAt) {
		m.collectAt = at
		signal(m.scheduled)
	}
}

// collect deletes the modules that nothing refers to, if it is time for that.
func (m *Manager) collect(ctx context.Context) {
	m.mu.Lock()
	due := !m.collectAt.IsZero() && !time.Now().Before(m.collectAt)
	if due {
		m.collectAt = time.Time{}
	}
	m.mu.Unlock()
	if !due {
		return
	}
	err := m.whileApplying(ctx, func() error { return m.store.collect(ctx, m.modulesInUse) })
	if err != nil && ctx.Err() == nil {
		m.Log.Warn("Unused modules were not deleted", "error", err)
	}
}

// modulesInUse returns the logs of the modules that must stay, and schedules the next collection if some of them are
// only spared.
func (m *Manager) modulesInUse() map[storage.LogID]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	used := make(map[storage.LogID]bool)
	for _, e := range m.entries {
		if e.needsMarker() {
			used[moduleLog(driverMarkerDigest)] = true
		}
		for _, digest := range e.modules() {
			used[moduleLog(digest)] = true
		}
	}
	for _, r := range m.reservations {
		used[moduleLog(r.digest)] = true
	}
	for id, until := range m.spared {
		if used[id] || !time.Now().Before(until) {
			delete(m.spared, id)
			continue
		}
		used[id] = true
		m.collectSoonLocked(time.Until(until))
	}
	return used
}
