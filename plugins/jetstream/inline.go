package jetstream

import (
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
)

// A publish normally crosses three goroutines: the client's, the stream's service goroutine and the store's. The two
// fast paths in this file skip hand-offs when the goroutine that would hand off has nothing else to do.
var (
	// inlinePublish stores and acknowledges a message on the goroutine of a sole publisher that waits for each ack.
	inlinePublish = fastpath.Enabled("inline-publish")
	// inlineServiceCommit commits a small write batch on the service goroutine.
	inlineServiceCommit = fastpath.Enabled("inline-service-commit")
)

// maxInlineBatch is the largest write batch, in bytes, that the service goroutine commits itself. Publishers that send
// more do not wait for each ack, and their next messages are better validated while the disk is busy.
const maxInlineBatch = 48 << 10

// canPublishInline reports whether a message that is all its client has sent can be stored on that client's goroutine.
// It cannot if transforms or counters would block, or if the store is slow, since the client may have other messages to
// send meanwhile. Several publishers are better served by one shared commit.
func (p *publisher) canPublishInline(m *broker.Message) bool {
	s := p.stream
	return m.Tag == tagPublish && len(m.Reply) > 0 && p.traffic.isSolePublisher(m.Connection) &&
		!p.needsIngest() && !s.Config().AllowCounter &&
		p.window.Fits(len(m.Payload)+len(m.Subject)+len(m.Reply)+intake.MessageOverhead) && p.backoff.allows(s.Now())
}

// publishInline stores one message on its client's goroutine. release reopens the inbox for other messages.
func (p *publisher) publishInline(m *broker.Message, release func()) {
	defer p.handled.Add(1)
	if p.add(m, nil); p.batch == nil { // it completed an atomic batch, which is already submitted
		release()
		return
	}
	p.commitInline(release)
}

// canCommitInline reports whether the service goroutine may block on the store. New publishes would have to wait for
// the next sync anyway, but consumer traffic would not.
func (p *publisher) canCommitInline() bool {
	return inlineServiceCommit && !p.stream.service.Behind() && p.traffic.onlyPublishes() &&
		intake.Size(p.batch) <= maxInlineBatch && p.backoff.allows(p.stream.Now())
}

// commitInline commits the write batch on the calling goroutine. It calls release as soon as another goroutine may
// drain the inbox.
func (p *publisher) commitInline(release func()) {
	b, start := p.batch, p.stream.Now()
	p.batch = nil
	p.prepare(b)
	if !p.window.Acquire(b) {
		release()
		p.decline(b)
		return
	}
	p.stream.engine.AppendInline(b, release)
	p.backoff.record(start, time.Duration(p.stream.Now()-start))
}

const (
	// soleRun is how many consecutive messages after its first make a connection the sole publisher.
	soleRun = 8
	// publishOnlyRun is how many publishes must follow the last consumer message before commits go inline.
	publishOnlyRun = 256
)

// trafficStats describes the recent traffic of a stream's inbox.
type trafficStats struct {
	connection    uint64 // of the last publish
	repeats       int    // consecutive publishes from that connection before the last one
	sinceConsumer int    // publishes since the last consumer message, up to publishOnlyRun
}

func (t *trafficStats) notePublish(connection uint64) {
	t.sinceConsumer = min(t.sinceConsumer+1, publishOnlyRun)
	if connection != t.connection {
		t.connection, t.repeats = connection, 0
		return
	}
	t.repeats++
}

func (t *trafficStats) noteConsumer() { t.sinceConsumer = 0 }

func (t *trafficStats) isSolePublisher(connection uint64) bool {
	return connection == t.connection && t.repeats >= soleRun
}

func (t *trafficStats) onlyPublishes() bool { return t.sinceConsumer == publishOnlyRun }

const (
	// slowCommit is the duration above which an inline commit is slow. Two in a row start a back-off.
	slowCommit = 5 * time.Millisecond
	// stalledCommit is the duration above which a single commit starts one. Fast stores have occasional slow commits,
	// as when a file grows.
	stalledCommit = 25 * time.Millisecond
	// trustedRun is the number of consecutive fast commits after which a single one never does. It was probably the
	// journal's switch to a new file.
	trustedRun = 4096
	// backoffFactor is the length of a back-off as a multiple of the commit that caused it.
	backoffFactor = 20
)

// inlineBackoff suspends both fast paths while the store is slow. It is safe for concurrent use. Times are Unix ns.
type inlineBackoff struct {
	until   atomic.Int64
	fastRun atomic.Int64 // consecutive fast commits
}

func (b *inlineBackoff) allows(now int64) bool { return now >= b.until.Load() }

// record takes the duration of each inline commit.
func (b *inlineBackoff) record(start int64, took time.Duration) {
	if took <= slowCommit {
		b.fastRun.Add(1)
		return
	}
	if run := b.fastRun.Swap(0); run == 0 || run < trustedRun && took > stalledCommit {
		b.until.Store(start + int64(backoffFactor*took))
	}
}
