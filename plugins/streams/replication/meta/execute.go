package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// The leader's side of a request.

func (c *Cluster) handleRequest(ctx context.Context, from string, body []byte) ([]byte, error) {
	var q request
	var r response
	err := json.Unmarshal(body, &q)
	switch {
	case err != nil:
		err = fmt.Errorf("%w: %w", ErrInvalid, err)
	case q.ClusterID != c.ID():
		err = ErrNoLeader
	default:
		r, err = c.execute(ctx, from, &q)
	}
	r.Error = toWire(err)
	return json.Marshal(r)
}

// execute decides a request on the leader.
func (c *Cluster) execute(ctx context.Context, from string, q *request) (r response, err error) {
	// The request may depend on a server that has just joined or changed, such as its sender. maintain would record
	// that server too, but perhaps too late.
	if _, _, err := c.commit(ctx, false, (*step).registerServers); err != nil {
		return r, fmt.Errorf("%w: %s", ErrNoLeader, err) // the request itself has had no effect
	}
	switch q.Op {
	case opStepDown:
		// It changes no metadata, so it needs no step.
		preferred := q.Name
		err = c.transfer(ctx, preferred, q.Spec.Placement)
	case opEvacuate:
		// A server may have more streams than one step can move.
		server := q.Name
		r.Revision, err = c.commitAll(ctx, true, func(s *step) error { return s.evacuate(server) })
	default:
		// Every other request is one step. Its refusal goes through the log too, so a deposed leader gives none. Only
		// the error of a precondition is returned at once.
		r.Revision, _, err = c.commit(ctx, true, func(s *step) (err error) {
			r.Assignment, err = s.execute(from, q)
			return err
		}, q.checks...)
	}
	if err != nil && !errors.Is(err, ErrNameInUse) {
		// The assignment is not known to be committed. With ErrNameInUse it is the existing stream, which callers need.
		r.Assignment = nil
	}
	return r, err
}

// execute makes the decision for a request that fits one step. The operations share the fields Name and List, so each
// case says what they hold. A decision that gets the sender acts on what that server holds, or has done.
func (s *step) execute(sender string, q *request) (*Assignment, error) {
	switch q.Op {
	// A client's or an operator's request about one stream, which any server may pass on.
	case opCreate:
		preferredCluster := q.Name
		return s.create(q.Spec, preferredCluster)
	case opUpdate:
		streamLeader := q.Name
		return s.update(q.ID, q.Spec, streamLeader)
	case opPlace:
		preferredServers := q.List
		return s.place(q.ID, q.Spec, preferredServers)
	case opDelete:
		return s.delete(q.ID)
	case opReplacePeer:
		leavingServer, tags := q.Name, q.List
		return s.replacePeer(q.ID, leavingServer, tags)
	case opMove:
		leavingServer, tags := q.Name, q.List
		return s.move(q.ID, leavingServer, tags)
	case opCancelChange:
		formerConfig, formerStore := q.Spec.Config, q.Spec.Store
		return s.cancelChange(q.ID, formerConfig, formerStore)

	// A request that starts, advances or ends a change. It names the revision that it was decided on, and changes
	// nothing if that is out of date.
	case opConverged:
		groupMembers := q.List
		return s.converged(q.ID, groupMembers, q.Revision)
	case opStoreMove:
		return s.updateStoreMove(q.ID, q.Revision, q.StoreMove)
	case opRedirect:
		targetStore := q.Name
		return s.redirectStore(q.ID, q.Revision, targetStore)
	case opSwitchStore:
		return s.switchStore(sender, q.ID, q.Revision, q.Opened)

	// The sender offers a stream that it already holds.
	case opAdopt:
		sharedStore := q.Name
		return s.adopt(sender, q.Spec, q.ID, q.Created, sharedStore)
	case opAdoptCopy:
		return s.adoptCopy(sender, q)

	// The sender reports on its own copies. A report may be repeated or late, so what is out of date is skipped.
	case opRelease:
		s.release(sender, q.Released)
		return nil, nil
	case opSettleRestart:
		s.settleRestart(sender, q.ID)
		return nil, nil
	case opConsumers:
		return nil, s.recordConsumers(sender, q.Consumers)

	// The rest is about no stream, and so returns no assignment.
	case opRemoveServer:
		server := q.Name
		return nil, s.removeServer(server)
	case opConfirmStore:
		return nil, s.confirmStore(sender, q.Opened)
	case opDeploy:
		keysToForget := q.List
		return nil, s.putDeployment(q.Deployment, keysToForget)
	case opBarrier:
		// The commit of the empty step proves that this server still leads, and its revision tells the sender how far
		// it must apply.
		return nil, nil
	}
	// The sender runs a later release.
	return nil, fmt.Errorf("%w: unknown operation %q", ErrInvalid, q.Op)
}
