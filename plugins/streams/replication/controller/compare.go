package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// This file compares the copies that the servers have of streams that the cluster does not know.

const compareMethod = "stream.unassigned"

// candidate describes one server's copy.
type candidate struct {
	ID      meta.ID          `json:"id"`
	Name    engine.Name      `json:"name"`
	Created time.Time        `json:"created"`
	Plain   bool             `json:"plain,omitempty"`
	Lineage uint64           `json:"lineage,omitempty"`
	State   recovery.Replica `json:"state"` // has an extent, unless it is unmeasured

	config []byte // only of this server's copies
}

type compareRequest struct {
	Cluster meta.ID   `json:"cluster"`
	Streams []meta.ID `json:"streams"`
}

type compareResponse struct {
	Copies  []candidate `json:"copies,omitempty"`
	Deleted []meta.ID   `json:"deleted,omitempty"` // of the request's streams
}

// comparison is what all servers have answered.
type comparison struct {
	byID    map[meta.ID][]candidate
	newest  map[engine.Name]time.Time // when the last stream of each name was created
	deleted map[meta.ID]bool
	silent  []string
	routes  int // that do not answer
}

// inspect describes a stray. Its data does not change, so it is read once.
func (c *Controller) inspect(ctx context.Context, s *Stray) (*candidate, error) {
	c.mu.Lock()
	found := s.inspected
	c.mu.Unlock()
	if found != nil {
		return found, nil
	}
	found, err := c.readCandidate(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("it cannot be read: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.inspected = found
	return found, nil
}

func (c *Controller) readCandidate(ctx context.Context, s *Stray) (*candidate, error) {
	found := &candidate{ID: s.ID, Name: s.Name, Plain: s.Stream != nil}
	if found.Plain {
		last := s.Stream.State().Last
		found.Created = s.Stream.Created()
		found.config = s.Stream.Config()
		found.State = recovery.Replica{LastTerm: 1, Extent: &recovery.Extent{Stored: last, Logged: last}}
	} else {
		stored, err := replica.Inspect(ctx, c.options.Engine, engine.StoredReplica{ID: s.ID, Store: s.replicaStore})
		if err != nil {
			return nil, err
		}
		found.Created = stored.Created
		found.config = stored.Config
		found.Lineage = stored.Lineage
		found.State = stored.State
	}
	found.State.Server = c.server
	return found, nil
}

// unknownStrays returns the strays on this server's own disks of which the cluster has no record.
func (f *Feed) unknownStrays() []*Stray {
	return slices.DeleteFunc(f.controller.listStrays(), func(s *Stray) bool {
		unfinished := s.Stream != nil && len(s.Stream.Config()) == 0
		return unfinished || s.SharedStore != "" || f.meta.Get(s.ID) != nil || f.meta.Disowns(s.ID)
	})
}

// answerCompare implements compareMethod.
func (f *Feed) answerCompare(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var q compareRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	c := f.controller
	if q.Cluster != f.meta.ID() || c.Trust() != Confirmed {
		return nil, errors.New("this server is not a current member of that cluster")
	}
	var response compareResponse
	for _, s := range f.unknownStrays() {
		found, err := c.inspect(ctx, s)
		if errors.Is(err, engine.ErrIncomplete) {
			continue // it has no messages
		}
		if err != nil {
			unreadable := recovery.Replica{Server: c.server, Unmeasured: err.Error()}
			found = &candidate{ID: s.ID, Name: s.Name, State: unreadable}
		}
		response.Copies = append(response.Copies, *found)
	}
	response.Deleted = slices.DeleteFunc(q.Streams, func(id meta.ID) bool { return !f.Foreign.Deletions.Has(id) })
	return json.Marshal(response)
}

// compare asks all servers, including this one.
func (f *Feed) compare() *comparison {
	ctx, cancel := context.WithTimeout(f.controller.ctx, requestTimeout)
	defer cancel()
	q := compareRequest{Cluster: f.meta.ID()}
	for _, s := range f.unknownStrays() {
		q.Streams = append(q.Streams, s.ID)
	}
	body, _ := json.Marshal(q) // it holds nothing that fails to encode
	servers, routes := f.meta.Others()
	servers = append(servers, f.controller.server)
	responses := make([]compareResponse, len(servers))
	failures := make([]error, len(servers))
	var calls sync.WaitGroup
	for i, server := range servers {
		calls.Go(func() {
			answer, err := f.Foreign.Transport.Call(ctx, server, compareMethod, body)
			failures[i] = cmp.Or(err, json.Unmarshal(answer, &responses[i]))
		})
	}
	calls.Wait()
	all := &comparison{
		byID: make(map[meta.ID][]candidate), newest: make(map[engine.Name]time.Time),
		deleted: make(map[meta.ID]bool), routes: routes,
	}
	for i, server := range servers {
		if failures[i] == nil {
			all.add(&responses[i])
		} else {
			all.silent = append(all.silent, server)
		}
	}
	return all
}

func (c *comparison) add(response *compareResponse) {
	for _, id := range response.Deleted {
		c.deleted[id] = true
	}
	for _, found := range response.Copies {
		c.byID[found.ID] = append(c.byID[found.ID], found)
		if found.Created.After(c.newest[found.Name]) {
			c.newest[found.Name] = found.Created
		}
	}
}

// bestCopy returns the copy from which a stream loses least, or nil if none has data.
//
// [recovery.Decide] ranks the replicas of one lineage. The logs of different lineages cannot be compared, but their
// sequences can: each lineage continues those of the one before, and a plain stream lies between two.
func bestCopy(copies []candidate) *candidate {
	var finalists []candidate
	lineages := make(map[uint64][]recovery.Replica)
	for _, found := range copies {
		switch {
		case found.State.Extent == nil:
		case found.Plain:
			finalists = append(finalists, found)
		default:
			found.State.CannotVote = true
			lineages[found.Lineage] = append(lineages[found.Lineage], found.State)
		}
	}
	for _, replicas := range lineages {
		plan := recovery.Decide(replicas, recovery.Operator)
		i := slices.IndexFunc(copies, func(c candidate) bool { return c.State.Server == plan.From })
		if plan.Action == recovery.Restart && i >= 0 {
			finalists = append(finalists, copies[i])
		}
	}
	if len(finalists) == 0 {
		return nil
	}
	return new(slices.MaxFunc(finalists, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.State.Extent.Logged, b.State.Extent.Logged), cmp.Compare(a.rank(), b.rank()),
			cmp.Compare(b.State.Server, a.State.Server))
	}))
}

// rank orders copies of different lineages that have the same messages.
func (c *candidate) rank() uint64 {
	switch {
	case c.State.Partial:
		return 0
	case c.Plain:
		return 1
	}
	return 2 + c.Lineage
}
