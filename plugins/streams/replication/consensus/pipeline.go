package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineWindow limits the appends to one follower that wait for their answers.
const pipelineWindow = 16

// pipeline sends appends to one follower without waiting for the answers.
type pipeline struct {
	instance *instance
	to       Member
	ctx      context.Context // ends with the first failure
	cancel   context.CancelFunc
	window   chan struct{}
	answered chan raft.AppendFuture
	told     uint64    // the last commit index sent
	toldAt   time.Time // see commitInterval
}

// AppendEntriesPipeline starts a pipeline.
func (t transport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &pipeline{
		instance: t.instance, to: parseMember(string(id)),
		window: make(chan struct{}, pipelineWindow), answered: make(chan raft.AppendFuture, 2*pipelineWindow),
	}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	return p, nil
}

// Consumer returns the answered appends.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answered }

// Close ends the pipeline.
func (p *pipeline) Close() error {
	p.cancel()
	return nil
}

// AppendEntries sends an append. The library offers an empty one every commitTimeout; if that tells nothing new, the
// call blocks until there is news or a nudge, which keeps an idle group quiet. It sends that append only for a nudge.
// The library ignores the future.
func (p *pipeline) AppendEntries(
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	in := p.instance
	tellsNothingNew := len(req.Entries) == 0 && in.commitFor(req.LeaderCommitIndex, req.PrevLogEntry) <= p.told
	if tellsNothingNew {
		if send, err := p.park(req); !send {
			// There is news, with which the library calls again. Or, with an error, the pipeline has ended.
			return nil, err
		}
	}
	if p.ctx.Err() != nil || !in.replicatesTo(p.to, req.Term) {
		// An earlier append or the store has failed, or this replica no longer leads the follower. The error makes the
		// library leave the pipeline.
		return nil, errUnreachable
	}
	select {
	case p.window <- struct{}{}: // waits while pipelineWindow appends are unanswered
	case <-p.ctx.Done():
		return nil, errUnreachable
	}
	f, err := in.appendFrame(p.to, req)
	if err != nil {
		return nil, err
	}
	future, end := &appendFuture{time.Now(), req, resp}, f.end()
	p.paceCommit(f, future.start)
	p.told = f.commit
	// A few entries may be missing: a follower that is behind by at most currentLag is current anyway.
	leavesNothingOut := end+currentLag >= f.applied
	in.group.call(in.disk, p.to, f, callTicks, func(answer *frame) {
		defer func() { <-p.window }()
		in.record(p.to, req.Term, end, answer)
		p.handleAnswer(future, answer, leavesNothingOut)
	})
	return future, nil
}

// handleAnswer passes a follower's answer, which is nil if there was none, to the library. It must not block.
//
// Each append continues the one before, so the pipeline ends with the first that fails. The library then sends single
// appends until the follower accepts one.
func (p *pipeline) handleAnswer(future *appendFuture, answer *frame, leavesNothingOut bool) {
	if answer == nil || answer.outcome != delivered {
		// The follower has refused the append or not answered, so there is no response for the library.
		p.cancel()
		return
	}
	if answer.success && leavesNothingOut {
		// The follower lacks only what is on its way, so it counts as current however distant it is.
		p.instance.noteInStep(p.to, future.request.Term, future.start)
	}
	*future.response = appendResponse(answer)
	select {
	case p.answered <- future:
	default:
		// The library has stopped reading the answers, or is far behind. Waiting for it would block the node.
		p.cancel()
		return
	}
	if !answer.success {
		// The follower has a later term, or a log that the append does not continue. The library reads which.
		p.cancel()
	}
}

// park waits until the library has a better request than the empty one, or that one should be sent after all.
func (p *pipeline) park(req *raft.AppendEntriesRequest) (send bool, err error) {
	in := p.instance
	for {
		news := in.group.news.next()
		if p.ctx.Err() != nil || !in.replicatesTo(p.to, req.Term) {
			return false, errUnreachable
		}
		_, last, _ := in.disk.log.extent()
		if last != req.PrevLogEntry || in.commitFor(in.raft().CommitIndex(), last) > p.told {
			return false, nil
		}
		if in.takeNudge(p.to) {
			req.LeaderCommitIndex = in.raft().CommitIndex()
			return true, nil
		}
		select {
		case <-news:
		case <-p.ctx.Done():
		}
	}
}

// appendFuture is an answered append.
type appendFuture struct {
	start    time.Time
	request  *raft.AppendEntriesRequest
	response *raft.AppendEntriesResponse
}

func (*appendFuture) Error() error                            { return nil }
func (f *appendFuture) Start() time.Time                      { return f.start }
func (f *appendFuture) Request() *raft.AppendEntriesRequest   { return f.request }
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.response }
