package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// request is a frame that waits for the library's response.
type request struct {
	server string
	call   uint64
	end    uint64 // of an append
	size   int64  // of an append
}

// receive handles a request of another replica. It does not block.
func (g *Group) receive(server string, f *frame) {
	in, r := g.instance.Load(), request{server: server, call: f.call}
	stopped := in == nil || in.disk.writer.failure() != nil
	switch {
	case f.lineage != g.options.Lineage:
		g.node.refuse(g.id, r)
	case f.anyState:
		g.serveAnyState(r, f)
	case stopped && f.kind == kindProbe:
		g.answerProbeWhileStopped(r, f)
	case stopped:
		g.node.refuse(g.id, r)
	case f.generation != in.generation:
		g.noteGeneration(server, f.generation)
		in.answer(r, &frame{outcome: otherGeneration, body: g.ancestor.Load().encode()})
	case f.to != 0 && f.to != in.self.Incarnation:
		in.answer(r, &frame{outcome: otherMember})
	default:
		in.handle(Member{server, f.from}, r, f)
	}
}

func (n *Node) refuse(group GroupID, r request) {
	if r.call != 0 {
		n.send(r.server, &frame{kind: kindAnswer, outcome: unavailable, group: group, call: r.call})
	}
}

// refuseWhileOpening refuses a request for a replica whose state is not known yet.
func (n *Node) refuseWhileOpening(group GroupID, r request) {
	if r.call != 0 {
		n.send(r.server, &frame{kind: kindAnswer, outcome: unavailable, group: group, call: r.call, opening: true})
	}
}

// answerProbeWhileStopped refuses a probe, but describes the replica for the sake of one that is on probation.
func (g *Group) answerProbeWhileStopped(r request, probe *frame) {
	d := g.disk.Load()
	if !g.loaded.Load() || probe.generation != d.vote.get().generation {
		g.node.refuseWhileOpening(g.id, r)
		return
	}
	g.noteDescription(r.server, probe)
	f := g.describe(d)
	f.kind = kindAnswer
	f.outcome = unavailable
	f.call = r.call
	g.stamp(d, f) // a stopped replica may say this much
	g.node.send(r.server, f)
}

// answer completes and sends an answer.
func (in *instance) answer(r request, f *frame) {
	g := in.group
	if r.call == 0 || !g.stamp(in.disk, f) {
		g.node.refuse(g.id, r)
		return
	}
	in.assertDurable(r, f)
	g.mu.Lock()
	f.complete = g.position.whole()
	f.applied = max(f.applied, g.position.index)
	g.mu.Unlock()
	f.full = in.full.Load()
	f.reading = g.reading(f.applied)
	f.kind = kindAnswer
	f.call = r.call
	f.from = in.self.Incarnation
	f.generation = in.generation
	g.node.send(r.server, f)
}

func rpcHeader(sender Member) raft.RPCHeader {
	id := []byte(sender.id())
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id}
}

func (in *instance) handle(from Member, r request, f *frame) {
	g, header := in.group, rpcHeader(from)
	asksForVote := f.kind == kindVote || f.kind == kindPreVote
	if asksForVote && !in.supports(from.Server, entryID{f.logTerm, f.index}) ||
		f.kind == kindTransfer && in.abstains() {
		in.campaignIfAhead(f)
		g.node.refuse(g.id, r)
		return
	}
	if f.kind == kindPreVote && g.awaitedCandidates.Load() > 0 { // the sender asks again
		g.node.refuse(g.id, r)
		return
	}
	switch f.kind {
	case kindAppend:
		in.handleAppend(from, r, header, f)
	case kindVote:
		in.noteElection()
		header.ID = nil // see handlePreVote
		in.pass(r, &raft.RequestVoteRequest{
			RPCHeader: header, Term: f.term, LastLogIndex: f.index, LastLogTerm: f.logTerm,
			LeadershipTransfer: f.transfer,
		})
	case kindPreVote:
		in.handlePreVote(from, r, header, f)
	case kindTransfer:
		if f.term != in.raft().CurrentTerm() || in.leader() != from || !g.state().May().Lead {
			g.node.refuse(g.id, r)
			return
		}
		in.noteElection()
		in.pass(r, &raft.TimeoutNowRequest{RPCHeader: header})
	case kindSnapshot:
		in.handleSnapshot(from, r, f)
	case kindProbe:
		if f.term != 0 {
			in.answerRound(r, f.term)
			return
		}
		g.noteDescription(from.Server, f)
		in.answerProbe(r, f)
	case kindFetch, kindCut:
		if !g.spawn(func() { in.answer(r, g.serve(f)) }) {
			g.node.refuse(g.id, r)
		}
	case kindNotice:
		in.forgetLeader(from.Server)
		in.nudge(from.Server)
		in.dismiss(from)
		in.noteRejoin()
		g.poke()
	case kindRemoved:
		g.setRemovedAt(f.index)
		in.forgetLeader(from.Server)
	}
}

func (in *instance) answerProbe(r request, probe *frame) {
	g := in.group
	if !probe.success {
		in.answer(r, in.describe())
		return
	}
	spawned := g.spawn(func() { in.answer(r, in.describeExtent()) })
	if !spawned {
		g.node.refuse(g.id, r)
	}
}

func (in *instance) handleAppend(from Member, r request, header raft.RPCHeader, f *frame) {
	if !in.checkHistory(f) || !in.follows(f.term) {
		in.group.node.refuse(in.group.id, r)
		return
	}
	in.hearLeader(from, f)
	if len(f.confirmed) > 0 {
		in.learnConfirmations(f.confirmed)
	}
	r.end = f.end()
	r.size = int64(f.size())
	if in.hasRoomFor(r, f) {
		in.pass(r, in.appendRequest(header, f))
	} else if f.isHeartbeat() {
		in.pass(request{}, in.appendRequest(header, f)) // so that the library keeps its leader
	}
}

// hearLeader notes what a leader says. It runs in the order of arrival, unlike the library, so a leader's later notice
// or failure always overrides it.
func (in *instance) hearLeader(from Member, f *frame) {
	if f.term < in.raft().CurrentTerm() {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.lastLeader != from.Server {
		in.lastLeader = from.Server
		in.target = f.applied
		in.group.poke()
	}
	in.claimedBy = from
	in.claimedTerm = f.term
	in.heard = time.Now()
	in.leaderApplied = f.applied
	if f.kind == kindAppend {
		in.replicated = f.replicated
	}
}

func (g *Group) setRemovedAt(index uint64) {
	g.mu.Lock()
	g.removedAt = index
	g.mu.Unlock()
	g.poke()
}

// dismiss makes a leader tell a replica that it is no member, if that is committed.
func (in *instance) dismiss(m Member) {
	g := in.group
	g.mu.Lock()
	members, leading := g.position.members, g.proposer != nil
	g.mu.Unlock()
	f := &frame{kind: kindRemoved, to: m.Incarnation, index: members.index}
	if leading && !members.has(m) && !in.disk.log.latest().has(m) && g.stamp(in.disk, f) {
		g.node.send(m.Server, f)
	}
}

// appendRequest converts an append. The library rejects one that starts before the log, and the leader would then back
// up for ever. Those entries are committed and so equal the leader's: they are dropped, and with them the check.
func (in *instance) appendRequest(header raft.RPCHeader, f *frame) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{
		RPCHeader: header, Term: f.term, PrevLogEntry: f.index, PrevLogTerm: f.logTerm, Entries: f.entries,
		LeaderCommitIndex: f.commit,
	}
	if first, _, _ := in.disk.log.extent(); f.index < first {
		req.PrevLogEntry = 0
		req.PrevLogTerm = 0
		req.Entries = f.entries[min(first-1-f.index, uint64(len(f.entries))):]
	}
	return req
}

// handlePreVote passes a pre-vote on. The library votes only for voters of its own membership, which may be out of
// date, so that a majority could be unable to elect anybody. Raft needs no such check; the header's ID evades it.
func (in *instance) handlePreVote(from Member, r request, header raft.RPCHeader, f *frame) {
	for _, m := range in.disk.log.latest().list {
		if m.voter {
			header.ID = []byte(m.id())
			break
		}
	}
	if in.raft().State() == raft.Leader {
		in.nudge(from.Server)
		in.dismiss(from)
	}
	in.campaignIfAhead(f)
	in.pass(r, &raft.RequestPreVoteRequest{
		RPCHeader: header, Term: f.term, LastLogIndex: f.index, LastLogTerm: f.logTerm,
	})
}

// campaignIfAhead makes the replica campaign at once if a pre-vote shows that its log is longer than the candidate's.
func (in *instance) campaignIfAhead(f *frame) {
	at := in.group.currentPosition()
	index, term := in.disk.log.lastEntry(&at)
	if f.kind == kindPreVote && (entryID{f.logTerm, f.index}).before(entryID{term, index}) {
		in.mu.Lock()
		in.campaignNow = true
		in.mu.Unlock()
		in.group.poke()
	}
}

// pass queues a request for the library, or refuses it.
func (in *instance) pass(r request, command any) {
	in.mu.Lock()
	if in.ctx.Err() == nil {
		select {
		case in.requests <- raft.RPC{Command: command, RespChan: in.responses}:
			in.unread = append(in.unread, r)
			in.mu.Unlock()
			return
		default:
		}
	}
	in.mu.Unlock()
	in.group.node.refuse(in.group.id, r)
}

// respond sends the library's responses, which come in the order of the requests, and reports changes of leadership.
func (in *instance) respond() {
	defer close(in.ended)
	g, r := in.group, in.raft()
	var leader raft.ServerAddress
	for {
		select {
		case response := <-in.responses:
			in.mu.Lock()
			oldest := in.unread[0]
			in.unread = in.unread[1:]
			in.mu.Unlock()
			in.sendResponse(oldest, response)
			if now, _ := r.LeaderWithID(); now != leader {
				leader = now
				g.poke()
			}
		case <-r.LeaderCh():
			g.news.notify()
			g.reachable.notify()
			g.poke()
		case <-in.shutDown:
			for _, r := range in.unread { // pass adds nothing any more
				g.node.refuse(g.id, r)
			}
			return
		}
	}
}

func (in *instance) sendResponse(r request, response raft.RPCResponse) {
	f := &frame{}
	switch resp := response.Response.(type) {
	case *raft.AppendEntriesResponse:
		f.term = resp.Term
		f.index = resp.LastLog
		f.success = resp.Success
	case *raft.RequestVoteResponse:
		f.term = resp.Term
		f.success = resp.Granted
		in.noteElection()
	case *raft.RequestPreVoteResponse:
		f.term = resp.Term
		f.success = resp.Granted
	}
	switch {
	case response.Error != nil:
		in.group.node.refuse(in.group.id, r)
	case r.end > 0 && f.success && !in.group.node.mistakes.Has(AnswerBeforeSync):
		in.disk.log.whenDurable(r.end, func() { in.answer(r, f) })
	default:
		in.answer(r, f)
	}
	if vote, ok := response.Response.(*raft.RequestVoteResponse); ok && vote.Granted {
		in.awaitCandidate(r.server)
	}
}

// awaitCandidate keeps this replica from starting or supporting another election for a round trip to the server that
// got its vote. No news of the result can arrive sooner, and near voters would otherwise depose every distant winner.
func (in *instance) awaitCandidate(server string) {
	g := in.group
	g.awaitedCandidates.Add(1)
	g.node.call(server, &frame{kind: kindProbe}, callTicks, func(echo *frame) {
		if current := g.instance.Load(); current != nil && echo != nil {
			current.noteElection()
		}
		g.awaitedCandidates.Add(-1)
	})
}
