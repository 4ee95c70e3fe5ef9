package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// A decision that changes many assignments continues in another step beyond these sizes.
	maxStepBytes  = 256 << 10
	maxStepOps    = 256
	maxStepPlaced = 4
	// maxRecordBytes leaves room below storage.MaxDocument for encryption and for later changes of members.
	maxRecordBytes = storage.MaxDocument - 64<<10
)

// step is one decision of the leader: the documents that it puts and deletes. Decisions read the committed state and
// do not see their own writes.
type step struct {
	*state
	self     *ServerInfo
	peers    map[string]*peer
	usage    *usageTable
	now      time.Time
	revision uint64
	level    int
	series   []series
	awaited  []string // see clusterRecord

	generation uint64 // of the meta group
	ownSeries  series // see Cluster
	random     func() uint64

	ops   []storage.Op
	bytes int
	// placed counts the streams that got new members. They are placed without knowing of each other.
	placed int
	// notes are logged when the step is committed.
	notes []note
}

type note struct {
	text  string
	attrs []any
}

func (s *step) note(text string, attrs ...any) { s.notes = append(s.notes, note{text, attrs}) }

func (s *step) put(key string, record any) {
	value, _ := json.Marshal(record) // records hold nothing that fails to encode
	s.ops = append(s.ops, put(key, value))
	s.bytes += len(value)
}

// putAssignment writes an assignment. A tombstone that every server has released is deleted, or reduced to its name if
// the ID alone would not show that the stream was deleted.
func (s *step) putAssignment(a *Assignment) {
	a.Revision = s.revision
	switch key := streamPrefix + a.ID.String(); {
	case !a.Deleted || len(a.Obsolete) > 0:
		s.put(key, a)
	case s.cluster.issued(a.ID):
		s.renewSeriesOf(a.ID)
		s.ops = append(s.ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(key)}})
	default:
		spec := Spec{Account: a.Account, Name: a.Name}
		s.put(key, Assignment{Spec: spec, ID: a.ID, Revision: a.Revision, Deleted: true})
	}
}

// putSpec is putAssignment for one that holds a client's input.
func (s *step) putSpec(a *Assignment) error {
	before := s.bytes
	s.putAssignment(a)
	if s.bytes-before > maxRecordBytes {
		return fmt.Errorf("%w: the stream's configuration takes %d bytes when stored, and the limit is %d",
			ErrInvalid, s.bytes-before, maxRecordBytes)
	}
	return nil
}

func (s *step) full() bool {
	return s.bytes >= maxStepBytes || len(s.ops) >= maxStepOps || s.placed >= maxStepPlaced
}

func (s *step) online(server string) bool {
	p := s.peers[server]
	return p != nil && p.member
}

// commit makes one decision and returns when it is committed. It returns the revision of the state that includes the
// decision, and whether that wrote anything. Even a refusal goes through the log if verify is set, so that a deposed
// leader cannot give it.
func (c *Cluster) commit(
	ctx context.Context, verify bool, decide func(*step) error, checks ...Precondition,
) (uint64, bool, error) {
	select {
	case c.deciding <- struct{}{}:
	case <-ctx.Done():
		return 0, false, fmt.Errorf("%w: %w", ErrNoLeader, ctx.Err())
	}
	for _, check := range checks {
		if err := check(); err != nil {
			<-c.deciding
			return 0, false, err
		}
	}
	s, refusal := c.decide(decide)
	if s == nil || len(s.ops) == 0 && !verify {
		<-c.deciding
		return 0, false, refusal
	}
	done := make(chan error, 1)
	err := c.group.Load().Submit(&storage.Batch{Ops: s.ops}, func(err error) {
		if err == nil {
			err = (*machine)(c).Follow(s.ops)
		}
		<-c.deciding // only now, even if the caller has given up: the next decision must see this one
		done <- err
	})
	if err != nil {
		<-c.deciding
		return 0, false, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	switch {
	case errors.Is(err, consensus.ErrNotLeader), err != nil && len(s.ops) == 0:
		return 0, false, fmt.Errorf("%w: %w", ErrNoLeader, err)
	case err != nil:
		return 0, false, fmt.Errorf("%w: %w", ErrUnknown, err)
	case len(s.ops) == 0:
		return s.revision - 1, false, refusal
	}
	for _, n := range s.notes {
		c.log.Info(n.text, n.attrs...)
	}
	return s.revision, true, nil
}

// decide returns the step that a decision makes, which is empty after a refusal, or nil if this server does not lead.
func (c *Cluster) decide(decide func(*step) error) (*step, error) {
	generation := c.Generation()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.leading {
		return nil, ErrNoLeader
	}
	s := &step{
		state: c.state, self: &c.peers[c.name].Info, peers: c.peers, usage: &c.usage, now: time.Now(),
		revision: c.state.cluster.Revision + 1, level: max(c.state.cluster.Level, baseLevel),
		series: c.state.cluster.Series, awaited: c.awaitedLocked(), generation: generation, ownSeries: c.ownSeries,
		random: c.random,
	}
	err := decide(s)
	if err != nil {
		s.ops = nil
	}
	changed := s.level != s.cluster.Level || !slices.Equal(s.awaited, s.cluster.Awaited)
	if len(s.ops) > 0 || err == nil && changed {
		ops := s.ops
		s.ops = nil
		record := clusterRecord{
			Level: s.level, Revision: s.revision, Series: s.series, Awaited: s.awaited, Founded: s.cluster.Founded,
		}
		if s.cluster.Revision == 0 {
			record.Founded = s.now.UTC()
		}
		c.ownSeries = s.ownSeries
		s.put(clusterKey, record)
		s.ops = append(s.ops, ops...)
	}
	return s, err
}

// commitAll repeats a decision until it writes nothing more.
func (c *Cluster) commitAll(ctx context.Context, verify bool, decide func(*step) error) (uint64, error) {
	for {
		if revision, wrote, err := c.commit(ctx, verify, decide); err != nil || !wrote {
			return revision, err
		}
	}
}
