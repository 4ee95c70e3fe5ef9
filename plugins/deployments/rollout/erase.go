package rollout

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

// Erasing a transform replaces its record with a tombstone: a removal without any version. Like other removals, that
// overrides the older record of a server or a database that has missed the change, also in earlier releases.

// keptTombstones is the number of tombstones that are kept, of all owners together.
const keptTombstones = 256

// IsTombstone reports whether the transform was erased with its history.
func (r *Record) IsTombstone() bool { return r.Versions == 0 && r.Current() == nil }

// EraseAll stops all transforms of the request's owner, and deletes their histories and modules. Each is a change of
// its own, so the results of the completed ones accompany an error.
func (m *Manager) EraseAll(ctx context.Context, q Request) (erased []api.Result, err error) {
	names, err := m.namesOf(ctx, q.Owner)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		q.Name = name
		result, err := m.erase(ctx, q)
		if errors.Is(err, errSuperseded) { // another request has erased it
			continue
		}
		if err != nil {
			return erased, err
		}
		erased = append(erased, *result)
	}
	return erased, m.announceErasure(ctx, q)
}

// announceErasure reaches what the servers keep without a record, such as the log lines of a refused deployment.
func (m *Manager) announceErasure(ctx context.Context, q Request) error {
	c := &coordinator{Manager: m, Request: q}
	online, _ := c.members()
	for _, o := range c.callAll(ctx, online, c.request(stepErased)) {
		if o.err != nil {
			return o.err
		}
	}
	return nil
}

func (m *Manager) erase(ctx context.Context, q Request) (*api.Result, error) {
	c := &coordinator{Manager: m, Request: q, action: api.Remove}
	return c.run(ctx, func(base *Record) (*Record, error) {
		if base == nil || base.IsTombstone() {
			return nil, errSuperseded
		}
		return Record{Owner: q.Owner, Name: q.Name}.after(c.change(nil), nil), nil
	})
}

// namesOf returns the sorted names of an owner's transforms that have a history. It fails unless the list is current.
func (m *Manager) namesOf(ctx context.Context, owner string) (names []string, err error) {
	all := m.Records() // which include those that the cluster has not adopted yet
	if m.Cluster != nil {
		if err := m.checkCluster(ctx, api.Remove); err != nil {
			return nil, err
		}
		if err := m.awaitLeader(ctx); err != nil {
			return nil, err
		}
		records, err := m.clusterRecords()
		if err != nil {
			return nil, err
		}
		for _, c := range records {
			all = append(all, &c.Record)
		}
	}
	for _, r := range all {
		if r.Owner == owner && !r.IsTombstone() {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// expiredTombstones returns the keys of the oldest tombstones that exceed keptTombstones, counting next.
func expiredTombstones(all []*Record, next *Record) []string {
	tombstones := slices.DeleteFunc(slices.Clone(all), func(r *Record) bool {
		return !r.IsTombstone() || r.Key() == next.Key()
	})
	return keysAfterLatest(tombstones, keptTombstones-1)
}
