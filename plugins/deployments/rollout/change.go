package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Request names a transform, and who changes it.
type Request struct {
	Owner, Name   string
	User, Account string
	// Progress, if set, is called with what the server is doing.
	Progress func(status string)
}

// Deployment describes a new version.
type Deployment struct {
	// Version returns the new version, without its number, given the one that runs, which may be nil.
	Version func(current *api.Version) (*api.Version, error)
	// Module has the new version's digest. It is nil if the version keeps its module or has none.
	Module     []byte
	Signatures []signature.Signature
	// Shadow and MaxFailures are as in api.DeployRequest.
	Shadow      time.Duration
	MaxFailures float64
	// DryRun ends the change before its commit.
	DryRun bool
	// Visible says which examples of the shadow run the requester may see. Nil means all.
	Visible func(*observe.Sample) bool
}

// Deploy installs a new version on all online servers, or on none. An error is an *api.Error, and a result may
// accompany it. A version that is identical to the current one is checked like any other, and leaves that running.
func (m *Manager) Deploy(ctx context.Context, q Request, d Deployment) (*api.Result, error) {
	c := &coordinator{Manager: m, Request: q, deployment: d, action: api.Deploy}
	return c.run(ctx, func(base *Record) (*Record, error) {
		v, err := d.Version(base.Current())
		if err != nil {
			return nil, err
		}
		if identical(v, base.Current()) {
			c.result.Unchanged = true
			c.result.Restored = m.Unloaded()[base.Key()] != nil
			return base.withProject(v.Project).withSignatures(d.Signatures), nil
		}
		if base == nil || base.IsTombstone() {
			base = &Record{Owner: q.Owner, Name: q.Name}
		}
		return base.after(c.change(v), d.Signatures), nil
	})
}

// Rollback is like Deploy for an earlier version. The number 0 stands for the latest predecessor of the current version
// that differs from it, or after a removal for the last one that ran.
//
// The first such request after an automatic rollback leaves the current version running. Its sender wants to undo the
// version that has failed, and cannot know whether the servers were quicker.
func (m *Manager) Rollback(ctx context.Context, q Request, number uint64) (*api.Result, error) {
	c := &coordinator{Manager: m, Request: q, action: api.Rollback}
	return c.run(ctx, func(base *Record) (*Record, error) {
		if base == nil || base.IsTombstone() {
			return nil, NotFound(q.Name)
		}
		if number == 0 && base.awaitsAcknowledgement() {
			c.result.Unchanged = true
			return base.acknowledged(), nil
		}
		v, err := base.rollbackTarget(number)
		if err != nil {
			return nil, &api.Error{Code: api.NotFound, Description: err.Error()}
		}
		return base.after(c.change(v), nil), nil
	})
}

// awaitsAcknowledgement reports whether the servers have rolled back by themselves, and no user has asked for it since.
func (r *Record) awaitsAcknowledgement() bool {
	return r.latest().Action == api.AutoRollback && !r.Acknowledged
}

// acknowledged returns the record with the same history, after a user has asked for its automatic rollback.
func (r Record) acknowledged() *Record {
	r.Acknowledged = true
	return &r
}

func (r *Record) rollbackTarget(number uint64) (*api.Version, error) {
	if number == 0 {
		number = r.previousNumber()
	}
	current, v := r.Current(), r.Version(number)
	switch {
	case number == 0:
		return nil, fmt.Errorf("transform %q has no earlier version that differs from the current one. "+
			"To stop it, run `trellis plugin remove %[1]s`", r.Name)
	case v == nil:
		return nil, fmt.Errorf("the history of %s has no version %d; `trellis plugin history %[1]s` lists them",
			r.Name, number)
	case current != nil && current.Number == number:
		return nil, fmt.Errorf("version %d of %s is already running", number, r.Name)
	case identical(v, current):
		return nil, fmt.Errorf("version %d of %s is identical to version %d, which is already running",
			number, r.Name, current.Number)
	case v.Digest != "" && !slices.Contains(r.modules(), v.Digest):
		return nil, fmt.Errorf("the module of version %d is no longer stored: only the latest %d are",
			number, keptModules)
	}
	return v, nil
}

// previousNumber returns the version that a rollback returns to by default, or 0. The history may no longer have it.
// Earlier releases made a version of every deployment, so their records can have identical ones in a row.
func (r *Record) previousNumber() uint64 {
	current := r.Current()
	if current == nil {
		return lastRunning(r.History)
	}
	number := r.predecessor(current)
	for range r.History { // the bound ends a cycle in a damaged record
		v := r.Version(number)
		if !identical(v, current) {
			break
		}
		number = r.predecessor(v)
	}
	return number
}

// predecessor returns the last version that ran before v was deployed, even if a removal came between, or 0.
func (r *Record) predecessor(v *api.Version) uint64 {
	if v.Replaces != 0 {
		return v.Replaces
	}
	deployment := slices.IndexFunc(r.History, func(c api.Change) bool {
		return c.Action == api.Deploy && c.Version.Number == v.Number
	})
	if deployment < 0 { // the history no longer has it
		return 0
	}
	return lastRunning(r.History[:deployment])
}

// lastRunning returns the last version that ran in a history, or 0.
func lastRunning(history []api.Change) uint64 {
	for _, c := range slices.Backward(history) {
		if c.Version != nil {
			return c.Version.Number
		}
	}
	return 0
}

// Remove is like Deploy, and stops the transform.
func (m *Manager) Remove(ctx context.Context, q Request) (*api.Result, error) {
	c := &coordinator{Manager: m, Request: q, action: api.Remove}
	return c.run(ctx, func(base *Record) (*Record, error) {
		if base.Current() == nil {
			return nil, NotFound(q.Name)
		}
		return base.after(c.change(nil), nil), nil
	})
}

// NotFound returns the error for a transform that is not deployed.
func NotFound(name string) error {
	return &api.Error{Code: api.NotFound, Description: fmt.Sprintf("no transform named %q is deployed", name)}
}

// errSuperseded ends a change that the server began by itself, when another change has made it pointless.
var errSuperseded = errors.New("the record has changed")

// rollBackFailing returns to the version that ran before an entry.
func (m *Manager) rollBackFailing(ctx context.Context, e *entry, reason string) error {
	c := &coordinator{Manager: m, Owner: e.Owner, Name: e.Name, action: api.AutoRollback}
	_, err := c.run(ctx, func(base *Record) (*Record, error) {
		if base == nil || base.ID != e.ID {
			return nil, errSuperseded
		}
		previous, err := base.rollbackTarget(base.Current().Replaces) // only that one has been compared
		if err != nil {
			return nil, err
		}
		change := c.change(previous)
		change.Reason = reason
		return base.after(change, nil), nil
	})
	if errors.Is(err, errSuperseded) {
		return nil
	}
	return err
}

// isFromNewerBackup reports whether an entry, which may be nil, continues a record that the cluster has adopted from an
// older backup. A change that was made elsewhere after the cluster was founded does not count.
func (m *Manager) isFromNewerBackup(e *entry, adopted *Record) bool {
	group := m.Cluster.Meta
	if e == nil || !e.continues(adopted) {
		return false
	}
	// The zero ID is that of a single server's record, and also that of a server that has not joined its cluster yet.
	if e.Cluster == group.ID() && e.Cluster != (meta.ID{}) {
		return false
	}
	return !m.knowsCluster() || group.NeverHad(e.latest().Time, false)
}

// adopt commits a record that this cluster has not committed, unless it has one of that name that is not older.
func (m *Manager) adopt(ctx context.Context, e *entry) error {
	c := &coordinator{Manager: m, Owner: e.Owner, Name: e.Name}
	_, err := c.run(ctx, func(base *Record) (*Record, error) {
		switch {
		case base == nil:
		case c.revision == 0:
			return new(*base), nil
		case m.isFromNewerBackup(e, base):
			return new(e.Record), nil
		}
		return nil, errSuperseded
	})
	var refusal *api.Error
	if err == nil || errors.Is(err, errSuperseded) {
		return nil
	}
	if errors.As(err, &refusal) && refusal.Code == api.Conflict {
		time.AfterFunc(checkInterval, func() { signal(m.wake) }) // another server is adopting it
		return nil
	}
	return fmt.Errorf("%s runs only on this server, because the cluster has not adopted it: %w", e.Key(), err)
}
