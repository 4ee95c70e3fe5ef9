package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// The change that takes a stream from a server may come from a history that lacks the server's latest messages. So the
// server compares its copy with the stream's leader before it deletes that.

const survivorMethod = "stream.survivor"

var errNoSurvivor = errors.New("this server does not serve the stream")

type survivorRequest struct {
	ID meta.ID `json:"id"`
	// AnyCopy lets a server answer that does not lead.
	AnyCopy bool `json:"any_copy,omitempty"`
	// Replaces says that the sender is about to replace its copy with an empty replica. The other one of two voters may
	// then answer too, since it cannot lead before that.
	Replaces bool `json:"replaces,omitempty"`
	// Request is the engine's. Without one, the server only says whether it would answer.
	Request []byte `json:"request,omitempty"`
}

// RefuseComparisons answers while no feed runs, so that a starting server does not look like one of an older release.
//
// Until 0.14. A server of 0.12 deletes its old copy without a comparison if another server lacks the handler.
func RefuseComparisons(t *transport.Transport) {
	t.Handle(survivorMethod, func(context.Context, string, []byte) ([]byte, error) { return nil, errNoSurvivor })
}

// answerAsSurvivor implements survivorMethod.
func (c *Controller) answerAsSurvivor(ctx context.Context, from string, body []byte) ([]byte, error) {
	var q survivorRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	local := c.Copy(q.ID)
	if local == nil {
		return nil, errNoSurvivor
	}
	if q.Replaces && local.isPartnerOf(from) {
		return nil, nil
	}
	stream := local.Stream()
	mayAnswer := local.Leads() || q.AnyCopy && local.serves() && !local.awaitsOrigin()
	switch {
	case stream == nil || !mayAnswer:
		return nil, errNoSurvivor
	case q.Request == nil && q.AnyCopy:
		return nil, nil
	case q.Request == nil:
		// A leader that was deposed during a pause lacks the later messages, which would look like another history.
		return nil, stream.ConfirmLeadership(ctx)
	}
	return fork.ServiceOf(c.options.Engine).Answer(ctx, q.ID, q.Request)
}

// awaitsOrigin reports whether this is a new replica that has not yet got any message from the server that held the
// stream alone. Compared with it, every message would look like one of another history.
func (c *Copy) awaitsOrigin() bool {
	a, stream := c.Assignment(), c.Stream()
	isJoining := a.Change != nil && a.Origin() != c.controller.server && slices.Contains(a.Holders(), a.Origin())
	return isJoining && stream != nil && stream.State().Last == 0
}

// isPartnerOf reports whether this replica is intact, and it and the one on a server are the only voters. Nothing was
// committed without it then.
func (c *Copy) isPartnerOf(server string) bool {
	r := c.Replica()
	if r == nil || !c.serves() {
		return false
	}
	status := r.Group().Status()
	voters := slices.DeleteFunc(status.Members, func(m consensus.MemberStatus) bool { return !m.Voter })
	isSelf := func(m consensus.MemberStatus) bool { return m.Member == status.Self }
	isOther := func(m consensus.MemberStatus) bool { return m.Server == server }
	isPair := len(voters) == 2 && slices.ContainsFunc(voters, isSelf) && slices.ContainsFunc(voters, isOther)
	return isPair && intact(&status)
}

// remoteSurvivor reaches the copy that a stream keeps on another server.
type remoteSurvivor struct {
	network    *transport.Transport
	assignment *meta.Assignment
	request    survivorRequest
	server     string // empty until the first fetch
}

// fetch implements fork.Survivor.Fetch.
func (s *remoteSurvivor) fetch(ctx context.Context, request []byte) ([]byte, error) {
	if s.server == "" {
		if err := s.find(ctx); err != nil {
			return nil, err
		}
	}
	return s.call(ctx, s.server, request)
}

func (s *remoteSurvivor) call(ctx context.Context, server string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.request.Request = request
	body, _ := json.Marshal(s.request) // it holds nothing that fails to encode
	return s.network.Call(ctx, server, survivorMethod, body)
}

// find looks for the leader.
func (s *remoteSurvivor) find(ctx context.Context) error {
	holders := s.assignment.Holders()
	for _, server := range holders {
		_, err := s.call(ctx, server, nil)
		if err == nil {
			s.server = server
			return nil
		}
	}
	if !s.request.AnyCopy && slices.Contains(holders, s.network.Name()) { // an election may need the new replica here
		s.request.AnyCopy = true
		return s.find(ctx)
	}
	return fmt.Errorf("%w for the stream's leader, to compare this old copy before it is deleted", ErrWaiting)
}

// forkCopy describes a stray to the engine.
func (s *Stray) forkCopy(ctx context.Context) fork.Copy {
	local := fork.Copy{ID: s.ID, Name: s.Name, Store: s.replicaStore}
	local.Logged = consensus.UnappliedOf(ctx, consensus.GroupID(s.ID))
	if local.Store == "" {
		local.Store = s.Stream.Settings().Store
	}
	return local
}

// markListed lets the messages of a copy outlast the deletion of its stream. It reports whether that is stored.
func (c *Controller) markListed(local fork.Copy) bool {
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	err := fork.ServiceOf(c.options.Engine).MarkListed(ctx, local)
	if err != nil {
		c.log.Debug("Failed to mark an old copy of a stream", "store", local.Store, "error", err)
	}
	return err == nil
}

// markIfListed is markListed for a claimed stray that waits for an operator beside its stream.
func (f *Feed) markIfListed(s *Stray, reason error) {
	waits := errors.Is(reason, errNotAssigned) || errors.Is(reason, errAbandoned)
	if !waits || f.marked[s.ID] {
		return
	}
	f.mu.Lock() // so that no copy starts with its data
	defer f.mu.Unlock()
	if c := f.controller; c.Copy(s.ID) == nil {
		f.marked[s.ID] = c.markListed(s.forkCopy(c.ctx))
	}
}

// keepDisowned must succeed before a stray is deleted that the cluster has disowned.
func (f *Feed) keepDisowned(s *Stray) error {
	c := f.controller
	if a := f.meta.Get(s.ID); a != nil && !a.Deleted {
		return c.keepForked(c.ctx, s, a)
	}
	return fork.ServiceOf(c.options.Engine).Keep(c.ctx, s.forkCopy(c.ctx), fork.Survivor{Deleted: true})
}

// keepForked must succeed before the data of a stream is deleted that lives on elsewhere.
func (c *Controller) keepForked(ctx context.Context, data *Stray, a *meta.Assignment) error {
	network := c.network.Load()
	if network == nil || a.Deleted || data.SharedStore != "" {
		return nil
	}
	forks, local := fork.ServiceOf(c.options.Engine), data.forkCopy(ctx)
	relation, err := c.storedRelation(ctx, local)
	if err != nil {
		return err
	}
	remote := remoteSurvivor{network: network, assignment: a, request: survivorRequest{ID: a.ID}}
	return forks.Keep(ctx, local, fork.Survivor{Fetch: remote.fetch, Relation: relation, Config: a.Config})
}

// storedRelation returns what a copy has learned of its group's history.
func (c *Controller) storedRelation(ctx context.Context, local fork.Copy) (fork.Relation, error) {
	session, err := c.options.Engine.OpenSession(ctx, local.Store)
	if err != nil {
		return fork.Unknown, err
	}
	defer session.Close(ctx) //nolint:errcheck // it was only read
	stored, err := consensus.ReadStored(ctx, session.Store, local.ID)
	if stored.Forked {
		return fork.OtherHistory, err
	}
	return fork.Unknown, err
}
