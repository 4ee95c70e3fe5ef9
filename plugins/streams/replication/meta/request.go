package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

const requestMethod = "meta.request"

// operation selects a decision of the leader.
type operation string

const (
	opCreate       operation = "create"
	opAdopt        operation = "adopt"
	opAdoptCopy    operation = "adopt_copy"
	opUpdate       operation = "update"
	opPlace        operation = "place"
	opDelete       operation = "delete"
	opConverged    operation = "converged"
	opRelease      operation = "release"
	opReplacePeer  operation = "replace_peer"
	opMove         operation = "move"
	opCancelChange operation = "cancel_change"
	opRemoveServer operation = "remove_server"
	opEvacuate     operation = "evacuate"
	opConfirmStore operation = "confirm_store"
	opDeploy       operation = "deploy"
	opStoreMove    operation = "store_move"
	opRedirect     operation = "redirect_store"
	opSwitchStore  operation = "switch_store"
	opConsumers    operation = "consumers"
	opBarrier      operation = "barrier"
	opStepDown     operation = "step_down"

	opSettleRestart operation = "settle_restart"
)

// request is sent to the leader. The operation says which fields count.
type request struct {
	ClusterID ID            `json:"cluster_id"`
	Op        operation     `json:"op"`
	ID        ID            `json:"id,omitzero"`
	Revision  uint64        `json:"revision,omitempty"` // of the assignment
	Spec      Spec          `json:"spec,omitzero"`
	Created   time.Time     `json:"created,omitzero"`
	Name      string        `json:"name,omitempty"` // of a server, cluster or store
	List      []string      `json:"list,omitempty"` // of servers or tags
	Opened    Ownership     `json:"opened,omitzero"`
	Released  map[ID]uint64 `json:"released,omitempty"`

	Deployment *Deployment `json:"deployment,omitempty"`
	StoreMove  *StoreMove  `json:"store_move,omitempty"`
	Adoption   *Adoption   `json:"adoption,omitempty"`

	Consumers []ConsumerChange `json:"consumers,omitempty"`

	checks []Precondition
}

// Precondition is checked by the leader when it has applied all earlier changes, and no other change comes between it
// and the one that it guards. Its error refuses that change. It may read the Cluster, and must not wait.
//
// A change with a precondition is not forwarded: if another server leads, it fails with [ErrNotLeader].
type Precondition func() error

type response struct {
	Revision   uint64      `json:"revision"`
	Assignment *Assignment `json:"assignment,omitempty"`
	Error      *wireError  `json:"error,omitempty"`
}

// Create places a new stream, by preference in the given cluster. With [ErrNameInUse] it returns the existing stream.
func (c *Cluster) Create(ctx context.Context, spec Spec, cluster string, checks ...Precondition) (*Assignment, error) {
	if err := c.awaitJoiningStores(ctx); err != nil {
		return nil, err
	}
	return c.ask(ctx, request{Op: opCreate, Spec: spec, Name: cluster, checks: checks})
}

// Adopt assigns a stream that this server already holds to it, with one replica. If the ID is known, it returns that
// assignment unchanged. After [ErrNameInUse] or [ErrSubjectOverlap], the stream must stay offline.
func (c *Cluster) Adopt(ctx context.Context, spec Spec, id ID, created time.Time) (*Assignment, error) {
	return c.AdoptShared(ctx, spec, id, created, "")
}

// AdoptShared is Adopt for a stream in a shared store that this server owns.
func (c *Cluster) AdoptShared(
	ctx context.Context, spec Spec, id ID, created time.Time, store string,
) (*Assignment, error) {
	return c.ask(ctx, request{Op: opAdopt, Spec: spec, ID: id, Created: created, Name: store})
}

// Update replaces a stream's specification. Another number of replicas scales the stream, and keeps its leader, which
// may be "". Another placement moves the replicas that do not match it. Another store starts a [StoreMove], and
// replaces the members that lack it.
func (c *Cluster) Update(
	ctx context.Context, id ID, spec Spec, leader string, checks ...Precondition,
) (*Assignment, error) {
	return c.ask(ctx, request{Op: opUpdate, ID: id, Spec: spec, Name: leader, checks: checks})
}

// Delete turns an assignment into a tombstone, and returns that.
func (c *Cluster) Delete(ctx context.Context, id ID) (*Assignment, error) {
	return c.ask(ctx, request{Op: opDelete, ID: id})
}

// Converged is called by a stream's leader when its group consists of exactly the members of an assignment. It ends the
// Change, and makes the leaving servers obsolete. It fails with [ErrConflict] if the assignment has changed since.
func (c *Cluster) Converged(ctx context.Context, a *Assignment) error {
	_, err := c.ask(ctx, request{Op: opConverged, ID: a.ID, List: a.Members, Revision: a.Revision})
	return err
}

// ReplacePeer moves one replica to another server, which has the given tags besides those of the placement.
func (c *Cluster) ReplacePeer(ctx context.Context, id ID, server string, tags ...string) (*Assignment, error) {
	return c.ask(ctx, request{Op: opReplacePeer, ID: id, Name: server, List: tags})
}

// CancelChange returns a stream to the members, replicas and placement in its Change, and to a.FormerStore. A config
// that is not nil replaces Spec.Config.
func (c *Cluster) CancelChange(
	ctx context.Context, a *Assignment, config []byte, checks ...Precondition,
) (*Assignment, error) {
	spec := Spec{Config: config, Store: a.FormerStore()}
	return c.ask(ctx, request{Op: opCancelChange, ID: a.ID, Spec: spec, checks: checks})
}

// RemoveServer removes a server from the meta group. Its replicas are replaced afterwards. A stream that it holds alone
// restarts empty elsewhere if the server is offline, and otherwise stays assigned to it. The server joins again at its
// next start.
func (c *Cluster) RemoveServer(ctx context.Context, name string) error {
	_, err := c.ask(ctx, request{Op: opRemoveServer, Name: name})
	return err
}

// EvacuateServer starts moving all streams off a server, which stays in the meta group.
func (c *Cluster) EvacuateServer(ctx context.Context, name string) error {
	_, err := c.ask(ctx, request{Op: opEvacuate, Name: name})
	return err
}

// ConfirmStore is called after opening a shared store, with the grant and the ID of the data that was found. The store
// may be used unless it fails: with [ErrConflict] if the grant has ended, or with [ErrOtherData]. A call with the
// recorded value of Confirmed only reports a new epoch, or the end of [Ownership.Offering]. A caller that sets Offering
// must report its end.
func (c *Cluster) ConfirmStore(ctx context.Context, opened Ownership) error {
	_, err := c.ask(ctx, request{Op: opConfirmStore, Opened: opened})
	return err
}

// Barrier returns when this server sees every change that was committed before the call.
func (c *Cluster) Barrier(ctx context.Context) error {
	_, err := c.ask(ctx, request{Op: opBarrier})
	if err == nil {
		c.endStart()
	}
	return err
}

// StepDown transfers the leadership of the meta group; see [Cluster.Successors].
func (c *Cluster) StepDown(ctx context.Context, preferred string, p Placement) error {
	_, err := c.ask(ctx, request{Op: opStepDown, Name: preferred, Spec: Spec{Placement: p}})
	return err
}

const (
	// leaderWait is how long a request waits for an election, or for the owner of a shared store.
	leaderWait = 2 * time.Second
	retryDelay = 20 * time.Millisecond
)

// ask has the leader decide a request, and waits until this server has applied the result.
func (c *Cluster) ask(ctx context.Context, q request) (*Assignment, error) {
	q.ClusterID = c.ID()
	r, err := c.askLeader(ctx, &q)
	passing := func(err error) bool { return errors.Is(err, ErrNoLeader) || errors.Is(err, ErrStoreUnavailable) }
	for deadline := time.Now().Add(leaderWait); passing(err) && time.Now().Before(deadline); {
		select {
		case <-time.After(retryDelay):
			r, err = c.askLeader(ctx, &q)
		case <-ctx.Done():
			return nil, err
		case <-c.ctx.Done():
			return nil, err
		}
	}
	applied := func() bool { return c.state.cluster.Revision >= r.Revision || c.removed }
	if waitErr := c.await(ctx, applied); waitErr != nil && err == nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknown, waitErr)
	}
	return r.Assignment, err
}

func (c *Cluster) askLeader(ctx context.Context, q *request) (r response, err error) {
	leader := c.Leader()
	switch leader {
	case "":
		return r, ErrNoLeader
	case c.name:
		return c.execute(ctx, c.name, q)
	}
	if len(q.checks) > 0 {
		return r, ErrNotLeader
	}
	body, _ := json.Marshal(q) // it holds nothing that fails to encode
	body, err = c.network.Call(ctx, leader, requestMethod, body)
	if err == nil {
		err = json.Unmarshal(body, &r)
	}
	switch {
	case errors.Is(err, transport.ErrNotSent):
		return r, fmt.Errorf("%w: %w", ErrNoLeader, err)
	case err != nil:
		return r, fmt.Errorf("%w: %w", ErrUnknown, err)
	case r.Error != nil:
		return r, r.Error.unpack()
	}
	return r, nil
}

// transfer hands the leadership of the meta group to the first successor that takes it.
func (c *Cluster) transfer(ctx context.Context, preferred string, p Placement) error {
	var servers []string
	for _, s := range c.Servers() {
		if !s.Observer {
			servers = append(servers, s.Name)
		}
	}
	successors, err := c.Successors(c.name, servers, preferred, p)
	for _, next := range successors {
		if err = c.group.Load().Transfer(ctx, next); err == nil || ctx.Err() != nil || !c.IsLeader() {
			break
		}
	}
	return err
}
