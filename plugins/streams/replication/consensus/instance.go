package consensus

import (
	"context"
	"io"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
)

const (
	// backstopTimeout is the library's heartbeat, election and lease timeout. The node detects failures much sooner.
	// The library sends a heartbeat after a tenth to a fifth of it.
	backstopTimeout = 20 * time.Second
	// commitTimeout is how soon followers hear of a commit when no further entry follows.
	commitTimeout = 5 * time.Millisecond
	// currentLag is by how many entries a current replica may be behind, besides those that are on their way to it.
	currentLag = 64
)

// instance is one life of a raft.Raft. To the library, replacing it is a crash that loses nothing. That is the remedy
// for every problem: a new instance knows no leader, so it grants pre-votes and can campaign at once.
type instance struct {
	group      *Group
	disk       *disk
	self       Member
	generation uint64
	started    time.Time
	library    atomic.Pointer[raft.Raft]

	ctx       context.Context // ends when the instance is stopped
	cancel    context.CancelFunc
	requests  chan raft.RPC
	responses chan raft.RPCResponse
	shutDown  chan struct{} // closed when the library has stopped
	ended     chan struct{} // closed when all requests are answered

	skipping    bool         // guarded by Group.applying; see ApplyBatch
	refusedStep atomic.Bool  // the store has refused a step of another leader
	votesAsked  atomic.Int32 // requests on the wire
	// See Quota. A follower is full, or refuses entries; a leader has no majority without full followers.
	full, refusing, majorityFull atomic.Bool
	exceedsQuota                 atomic.Bool // see Group.ExceedsQuota
	// pacedSince is when the Pacer began to hold back entries. It is nil while the Pacer holds back none.
	pacedSince atomic.Pointer[time.Time]

	mu        sync.Mutex
	unread    []request            // passed to the library and not answered yet
	followers map[Member]*progress // while leading
	probes    map[string]*probe
	// What the last leader has said.
	lastLeader                string
	claimedBy                 Member
	claimedTerm               uint64
	heard                     time.Time
	leaderApplied, replicated uint64
	target                    uint64 // its applied index when it first spoke
	lastHeartbeat             heartbeat
	// For the supervisor.
	contradiction string    // why the replica's history cannot be its leader's
	retired       string    // why the instance should be replaced
	lost          string    // the server of a leader that is gone
	campaignNow   bool      // a candidate has a shorter log than this replica
	election      time.Time // when a vote was last asked for, by either side
}

// startInstance starts the library at the position.
func (g *Group) startInstance() (*instance, error) {
	d := g.disk.Load()
	v := d.vote.get()
	in := &instance{
		group: g, disk: d, self: Member{g.node.server, v.incarnation}, generation: v.generation, started: time.Now(),
		requests: make(chan raft.RPC, 2*pipelineWindow), responses: make(chan raft.RPCResponse, 4),
		shutDown: make(chan struct{}), ended: make(chan struct{}),
	}
	in.ctx, in.cancel = context.WithCancel(g.ctx)
	r, err := raft.NewRaft(libraryConfig(in.self), applier{in}, d.log, d.vote, snapshots{g}, transport{in})
	if err != nil {
		in.cancel()
		return nil, err
	}
	in.library.Store(r)
	go in.respond()
	g.instance.Store(in)
	return in, nil
}

func libraryConfig(self Member) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(self.id())
	c.Logger = hclog.NewNullLogger()
	c.NoLegacyTelemetry = true
	c.MaxAppendEntries = offeredEntries
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	c.CommitTimeout = commitTimeout
	c.NoSnapshotRestoreOnStart = true
	c.SnapshotInterval = 1000 * time.Hour
	c.SnapshotThreshold = math.MaxUint64
	// One nanosecond more, so that campaign can lower it.
	c.HeartbeatTimeout = backstopTimeout + 1
	c.ElectionTimeout = backstopTimeout + 1
	c.LeaderLeaseTimeout = backstopTimeout
	return c
}

// stopInstance stops the library, and reports whether it was running.
func (g *Group) stopInstance() bool {
	in := g.instance.Swap(nil)
	if in == nil {
		return false
	}
	in.mu.Lock()
	in.cancel()
	in.mu.Unlock()
	_ = in.raft().Shutdown().Error() // always nil
	close(in.shutDown)
	<-in.ended
	return true
}

func (in *instance) raft() *raft.Raft { return in.library.Load() }

// campaign starts an election, with a pre-vote. Lowering the heartbeat timeout makes a follower check its last contact
// at once, so this works once, and only if the instance has had no contact.
func (in *instance) campaign() {
	c := in.raft().ReloadableConfig()
	c.HeartbeatTimeout = backstopTimeout
	_ = in.raft().ReloadConfig(c) // the configuration is valid
}

func (in *instance) canCampaign() bool {
	r := in.raft()
	return r.State() == raft.Follower && r.LastContact().IsZero() &&
		r.ReloadableConfig().HeartbeatTimeout > backstopTimeout
}

// isSoleVoter reports whether the library can elect this replica without asking another.
func (in *instance) isSoleVoter() bool {
	return in.disk.log.latest().hasQuorum(func(m Member) bool { return m == in.self })
}

// propose hands an entry to the library. Its fate shows in the log; see Group.apply.
func (in *instance) propose(data []byte) {
	if drop := in.group.node.dropProposal; !invariant.Enabled || drop == nil || !drop() {
		in.raft().Apply(data, 0)
	}
}

func (in *instance) leads(term uint64) bool {
	return in.ctx.Err() == nil && in.raft().State() == raft.Leader && in.raft().CurrentTerm() == term
}

// leader returns the zero Member if none is known.
func (in *instance) leader() Member {
	_, id := in.raft().LeaderWithID()
	if id == "" {
		return Member{}
	}
	return parseMember(string(id))
}

func (in *instance) stateName() string { return strings.ToUpper(in.raft().State().String()) }

// retire asks the supervisor to replace the instance.
func (in *instance) retire(reason string) {
	in.mu.Lock()
	in.retired = reason
	in.mu.Unlock()
	in.group.poke()
}

// forgetLeader notes that a server does not lead, in case this replica follows it.
func (in *instance) forgetLeader(server string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.lastLeader == server {
		in.lastLeader = ""
		in.lost = server
		in.group.poke()
	}
}

// followsClosely reports whether a follower that has stored so much is current.
func (in *instance) followsClosely(stored uint64) bool {
	in.mu.Lock()
	near := in.lastLeader != "" && stored >= in.target && stored+16*currentLag >= in.leaderApplied
	in.mu.Unlock()
	leader, _ := in.raft().LeaderWithID()
	return near && leader != "" && in.raft().State() != raft.Leader
}

// snapshots is the library's SnapshotStore. The only snapshot is the store, at the position.
type snapshots struct{ group *Group }

// List returns the position, unless the replica has no state.
func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	at := s.group.currentPosition()
	if at.index == 0 {
		return nil, nil
	}
	return []*raft.SnapshotMeta{{
		Version: raft.SnapshotVersionMax, ID: "store", Index: at.index, Term: at.term,
		Configuration: at.members.configuration(), ConfigurationIndex: at.members.index,
	}}, nil
}

// Open returns no data: the follower copies the state through its machine.
func (s snapshots) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	list, _ := s.List()
	if len(list) == 0 {
		return nil, nil, errNoSnapshots
	}
	return list[0], snapshotHandle{list[0]}, nil
}

// Create is never called.
func (snapshots) Create(
	raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport,
) (raft.SnapshotSink, error) {
	return nil, errNoSnapshots
}

// snapshotHandle carries the metadata to InstallSnapshot, which sets the index that the follower has really reached.
type snapshotHandle struct{ meta *raft.SnapshotMeta }

func (snapshotHandle) Read([]byte) (int, error) { return 0, io.EOF }
func (snapshotHandle) Close() error             { return nil }
