package rollout

import (
	"context"
	"errors"
	"fmt"
)

// FollowPolicy makes the transforms run as they would after a restart with the server's current policy. It returns the
// keys of those that it has opened again, each with nil or the reason why that failed. ctx bounds only the wait for
// other changes. What is left undone is tried again in the background.
func (m *Manager) FollowPolicy(ctx context.Context) (results map[string]error, err error) {
	defer signal(m.wake)
	results = make(map[string]error)
	err = m.whileApplying(ctx, func() error {
		for _, e := range m.snapshot() {
			switch {
			case e.Current() == nil:
			case e.instance == nil: // a placeholder, and the new policy may let the version open
				results[e.Key()] = cannotRun(m.apply(m.ctx, e.committed, false))
			case e.instance.IsOutdated():
				results[e.Key()] = m.reopen(m.ctx, e)
			}
		}
		return nil
	})
	return results, err
}

// reopenOutdated opens the versions again that FollowPolicy could not.
func (m *Manager) reopenOutdated(ctx context.Context) error {
	return m.whileApplying(ctx, func() error {
		var errs []error
		for _, e := range m.snapshot() {
			if e.instance == nil || !e.instance.IsOutdated() {
				continue
			}
			if err := m.reopen(ctx, e); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", e.Key(), err))
			}
		}
		return errors.Join(errs...)
	})
}

// reopen replaces the instance of an entry with a new one of the same version. The caller holds the applying lock.
func (m *Manager) reopen(ctx context.Context, e *entry) error {
	candidate := &Candidate{Owner: e.Owner, Name: e.Name, Version: e.Current(), Committed: true}
	fetched, err := m.loadModule(ctx, candidate, "")
	if err != nil { // the store is down, which says nothing about the version
		return fmt.Errorf("it keeps its old limits until its module can be read: %w", err)
	}
	instance, err := m.openAndStore(ctx, candidate, fetched)
	if err != nil {
		m.installPlaceholder(ctx, e.committed, e, err)
		return cannotRun(err)
	}
	instance.Install()
	e.instance.Close()
	m.mu.Lock()
	m.entries[e.Key()] = &entry{committed: e.committed, instance: instance, problem: e.problem}
	m.mu.Unlock()
	signal(m.installed)
	m.Log.Info("A deployed transform runs with other limits", "transform", e.Key())
	return nil
}

// cannotRun explains the error of a version for which a placeholder runs. It returns nil for nil.
func cannotRun(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("it cannot run, so on_error applies to its messages: %w", err)
}
