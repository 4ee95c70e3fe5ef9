package consensus

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// appendBytes is the size at which an append takes no further entry.
	appendBytes = 1 << 20
	// The library offers at most offeredEntries for an append, which can take appendEntries; see raftLog.lengthen.
	offeredEntries = 64
	appendEntries  = 1024
	// A call that failed is repeated when its receiver announces itself, and otherwise after a pause that grows.
	minRetryPause = 50 * time.Millisecond
	maxRetryPause = 2 * time.Second
	// voteRetries limits the repetitions of a vote request to less than backstopTimeout.
	voteRetries = 12
)

var errUnreachable = errors.New("replica is unreachable")

// transport is the library's Transport. It repeats failed calls itself, because the library would back off for up to
// ten seconds. It answers in a peer's name only to a heartbeat; see awaitHeartbeat.
type transport struct{ *instance }

// Consumer returns the requests of other replicas.
func (t transport) Consumer() <-chan raft.RPC { return t.requests }

// LocalAddr returns the member's ID, which is also its address.
func (t transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.self.id()) }

// EncodePeer returns the address as it is.
func (transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }

// DecodePeer returns the address as it is.
func (transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler ignores the library's fast path, which races with its main loop.
func (transport) SetHeartbeatHandler(func(raft.RPC)) {}

// TimeoutNow is never called: Group.Transfer sends that request itself.
func (transport) TimeoutNow(
	raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse,
) error {
	return errors.ErrUnsupported
}

// AppendEntries sends entries or a heartbeat, and waits for the answer.
func (t transport) AppendEntries(
	id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	to, g := parseMember(string(id)), t.group
	if req.PrevLogEntry == 0 && len(req.Entries) == 0 { // heartbeats wait for the tick, so that they travel together
		select {
		case <-g.node.ticked.next():
		case <-t.ctx.Done():
		}
	}
	for attempt := 0; t.replicatesTo(to, req.Term); attempt++ {
		retry := g.reachable.next()
		var answer *frame
		if g.node.Up(to.Server) {
			f, err := t.appendFrame(to, req)
			if err != nil {
				return err
			}
			f.confirmed = g.confirmations()
			if sum, ok := t.disk.log.checksum(entryID{f.logTerm, f.index}); ok {
				f.body = encoder(nil).byte(format).uint(uint64(sum))
			}
			congested := false
			if f.isHeartbeat() {
				answer, congested = t.awaitHeartbeat(to, f)
			} else {
				answer = g.ask(t.ctx, t.disk, to, f, callTicks)
			}
			if congested {
				*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
				return nil
			}
			if answer != nil && f.isHeartbeat() && answer.outcome == delivered && answer.applied < f.applied {
				t.nudge(to.Server) // it may have restarted, and forgotten the commit index
			}
		}
		t.record(to, req.Term, req.PrevLogEntry+uint64(len(req.Entries)), answer)
		if answer != nil && answer.outcome == delivered {
			*resp = appendResponse(answer)
			return nil
		}
		t.pause(retry, attempt)
	}
	return errUnreachable
}

func appendResponse(answer *frame) raft.AppendEntriesResponse {
	return raft.AppendEntriesResponse{
		Term: answer.term, LastLog: answer.index, Success: answer.success, NoRetryBackoff: true,
	}
}

// replicatesTo reports whether this replica still leads a member in a term. A removed member gets nothing more: with
// the entry of its removal it could neither campaign nor vote for a replica that lacks the entry.
func (in *instance) replicatesTo(m Member, term uint64) bool {
	return in.leads(term) && in.disk.writer.failure() == nil && in.disk.log.latest().has(m)
}

func (in *instance) pause(retry <-chan struct{}, attempt int) {
	timer := time.NewTimer(wait.Delay(minRetryPause, maxRetryPause, attempt))
	defer timer.Stop()
	select {
	case <-retry:
	case <-timer.C:
	case <-in.ctx.Done():
	}
}

// appendFrame prepares an append. It may shorten or lengthen req.Entries, which the library reads again after the call.
// One with entries waits for its turn, and must be passed to Group.call.
func (in *instance) appendFrame(to Member, req *raft.AppendEntriesRequest) (*frame, error) {
	var share *turn
	if len(req.Entries) > 0 {
		if req.PrevLogEntry == 0 {
			return nil, errEntryGone
		}
		if len(req.Entries) == offeredEntries {
			req.Entries = in.disk.log.lengthen(req.Entries, req.Term)
		}
		var err error
		share, err = in.group.node.awaitTurn(in.ctx, to.Server, in.group.id, in.disk.log.prefixSize(req.Entries))
		if err != nil {
			return nil, err
		}
		entries, err := in.disk.log.fill(in.ctx, req.Entries, appendBytes)
		if err != nil {
			in.group.node.endTurn(share, false)
			return nil, err
		}
		req.Entries = entries
	}
	f := &frame{
		kind: kindAppend, term: req.Term, index: req.PrevLogEntry, logTerm: req.PrevLogTerm, entries: req.Entries,
		turn: share,
	}
	f.applied = in.group.stored.Load()
	// A new instance of the library knows of no commit until an entry of its own term has a majority. A follower with a
	// Pacer would never reach that entry, because only what it has applied can leave its server.
	f.commit = in.commitFor(max(req.LeaderCommitIndex, f.applied), f.end())
	in.assertCapped(f)
	_, f.replicated = in.retained()
	if f.isHeartbeat() {
		f.body = in.leaderState().encode()
	}
	in.offerSize(f)
	return f, nil
}

// commitFor caps the commit index that is sent to a follower. The library counts the leader's copy of an entry before
// it is durable, and lets a follower commit entries beyond the request, which may differ from the leader's.
func (in *instance) commitFor(commit, end uint64) uint64 {
	if in.group.node.mistakes.Has(UncappedCommit) {
		return commit
	}
	return min(commit, end, in.disk.log.durableIndex())
}

// InstallSnapshot tells a follower to catch up, and waits until it has reached the leader's log.
func (t transport) InstallSnapshot(
	id raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	to, g := parseMember(string(id)), t.group
	handle, ok := data.(snapshotHandle)
	for attempt := 0; ok && t.replicatesTo(to, req.Term); attempt++ {
		retry := g.reachable.next()
		answer, match := t.offerLog(to, req.Term)
		t.record(to, req.Term, match, answer)
		if answer != nil && answer.outcome == delivered && (answer.success || answer.term > req.Term) {
			resp.Term = answer.term
			resp.Success = answer.success
			handle.meta.Index = match // the library continues after this index
			return nil
		}
		t.pause(retry, attempt)
	}
	return errUnreachable
}

// offerLog tells a follower where the leader's log begins. If the answer is a success, the follower has all up to
// match, which is in that log.
func (in *instance) offerLog(to Member, term uint64) (answer *frame, match uint64) {
	g := in.group
	first, _, _ := in.disk.log.extent()
	offer := &frame{kind: kindSnapshot, term: term, index: first, applied: g.stored.Load()}
	in.offerSize(offer)
	answer = g.ask(in.ctx, in.disk, to, offer, callTicks)
	if answer == nil || !answer.success {
		return answer, 0
	}
	if answer.index >= first {
		return answer, answer.index
	}
	// The follower's state ends just before the log. The library cannot send the first entry, because it does not know
	// the term of the one before.
	req := raft.AppendEntriesRequest{
		Term: term, PrevLogEntry: answer.index, PrevLogTerm: answer.logTerm, Entries: []*raft.Log{{}},
	}
	if in.disk.log.GetLog(first, req.Entries[0]) != nil {
		return nil, 0
	}
	f, err := in.appendFrame(to, &req)
	if err != nil {
		return nil, 0
	}
	return g.ask(in.ctx, in.disk, to, f, callTicks), first
}

// RequestPreVote asks until it is granted, since the peer may notice the leader's loss later than this replica.
func (t transport) RequestPreVote(
	id raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	f := frame{kind: kindPreVote, term: req.Term, index: req.LastLogIndex, logTerm: req.LastLogTerm}
	answer := t.canvass(parseMember(string(id)), f, req.Term-1)
	if answer == nil {
		return errUnreachable
	}
	resp.Term = answer.term
	resp.Granted = answer.success
	return nil
}

// RequestVote asks until it is answered.
func (t transport) RequestVote(
	id raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	t.noteElection()
	f := frame{
		kind: kindVote, term: req.Term, index: req.LastLogIndex, logTerm: req.LastLogTerm,
		transfer: req.LeadershipTransfer,
	}
	answer := t.canvass(parseMember(string(id)), f, req.Term)
	if answer == nil {
		return errUnreachable
	}
	resp.Term = answer.term
	resp.Granted = answer.success
	return nil
}

// canvass repeats a vote request while this replica is a candidate in ownTerm. An incomplete one asks for no votes.
func (in *instance) canvass(to Member, request frame, ownTerm uint64) *frame {
	g := in.group
	for attempt := range voteRetries {
		retry, r := g.reachable.next(), in.raft()
		if in.ctx.Err() != nil || r.State() != raft.Candidate || r.CurrentTerm() != ownTerm ||
			!g.state().May().Lead || in.abstains() {
			break
		}
		f := request
		in.votesAsked.Add(1)
		answer := g.ask(in.ctx, in.disk, to, &f, callTicks)
		in.votesAsked.Add(-1)
		if answer != nil && answer.outcome == delivered &&
			(answer.success || answer.term > f.term || f.kind == kindVote) {
			in.noteElection()
			return answer
		}
		in.pause(retry, attempt)
	}
	return nil
}

func (in *instance) noteElection() {
	in.mu.Lock()
	in.election = time.Now()
	in.mu.Unlock()
}

// stamp fills in the sender of a frame. It returns false if the replica has stopped and must stay silent, because the
// library takes failed writes for durable.
func (g *Group) stamp(d *disk, f *frame) bool {
	v := d.vote.get()
	f.group = g.id
	f.lineage = v.lineage
	f.generation = v.generation
	f.from = v.incarnation
	return d.writer.failure() == nil
}

// call sends a request to a member, or to any replica on its server if the incarnation is 0. done gets nil if there is
// no answer.
func (g *Group) call(d *disk, to Member, f *frame, ticks uint64, done func(*frame)) {
	f.to = to.Incarnation
	share := f.turn
	if !g.stamp(d, f) {
		g.node.endTurn(share, false)
		done(nil)
		return
	}
	g.node.call(to.Server, f, ticks, func(answer *frame) {
		g.node.endTurn(share, answer != nil && answer.outcome == delivered && answer.success)
		if answer != nil && answer.outcome == otherGeneration {
			g.noteGeneration(to.Server, answer.generation)
		}
		done(answer)
	})
}

// ask is call, and waits for the answer.
func (g *Group) ask(ctx context.Context, d *disk, to Member, f *frame, ticks uint64) *frame {
	answered := make(chan *frame, 1)
	g.call(d, to, f, ticks, func(answer *frame) { answered <- answer })
	select {
	case answer := <-answered:
		return answer
	case <-ctx.Done():
		return nil
	}
}

// announce tells the other members that this replica does not lead, and asks the leader to respond.
func (g *Group) announce() {
	d := g.disk.Load()
	for _, m := range d.log.latest().list {
		if !g.node.isLocal(m.Member) {
			f := &frame{kind: kindNotice}
			g.stamp(d, f) // a stopped replica may say this much
			g.node.send(m.Server, f)
		}
	}
}
