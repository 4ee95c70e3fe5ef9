package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// maxInbox is how many bytes from the upstream may wait for the worker. It exceeds the largest flow control window.
	maxInbox = 96 << 20

	firstAttemptDelay = 100 * time.Millisecond
	retryStep         = time.Second // the delay grows by this with each failed attempt
	maxRetryDelay     = 20 * time.Second

	heartbeatInterval = time.Second
	heartbeatTimeout  = 10 * time.Second

	// maxDirectLag is how many messages a mirror may lack when it starts to serve direct gets for its upstream.
	maxDirectLag = 10
)

// Reasons why a session ends.
var (
	errNoHeartbeat = errors.New("no heartbeat from the upstream")
	errGap         = errors.New("messages from the upstream were missed")
	errNewLeader   = errors.New("the upstream has a new leader")
	errRejected    = errors.New("the stream rejected a copied message")
	errConflict    = errors.New("the upstream uses sequences again that the mirror has passed")
	errRemoved     = errors.New("the mirror or source was removed")
)

// Reasons why the next session starts by sequence.
var (
	// The messages in between may be gone, or have earlier timestamps because the upstream's clock was set back.
	errStartsLate   = errors.New("a start by time would skip sequences")
	errTimeNotFound = errors.New("the upstream cannot start a consumer by time")
)

// worker copies one upstream. Its run goroutine opens sessions, and its service goroutine receives the messages.
type worker struct {
	number   uint64 // from workers
	set      *Set
	env      *env.Stream
	stream   Stream
	upstream *api.StreamSource
	isMirror bool
	naming   naming
	service  *broker.Service
	cancel   context.CancelCauseFunc
	done     chan struct{} // closed when run returns
	replaced bool          // a [Replacement] has stopped it, and others look after its consumer. Guarded by Set.mu

	filters    []filter
	label      string // identifies the upstream in the source header
	rules      string // describes the filters in the source header
	offsetName string // key under which the engine stores the source offset

	// importedConsumer is the name that nats-server gave the consumer, or empty. It is nil until the first session.
	importedConsumer atomic.Pointer[string]

	// predecessors is nil until the first session, unless an update has just stored it.
	// The list is replaced, never modified.
	predecessors atomic.Pointer[[]predecessor]
	hasConsumer  atomic.Bool // the upstream has confirmed its consumer at least once

	session  atomic.Pointer[session] // the latest one; nil before the first
	progress progress
	activity activity
	missed   missedCount
	scanned  atomic.Pointer[lastCopy] // nil unless findOffset has found the offset

	unsavedFirst atomic.Pointer[engine.SourceOffset] // see noteFirstCopy; nil if nothing is to be stored

	activeAt  atomic.Int64              // last contact with the upstream, Unix ns; 0 if none
	lag       atomic.Uint64             // messages on the upstream that are not stored yet
	openErr   atomic.Pointer[api.Error] // why the upstream has no consumer
	blocked   atomic.Pointer[api.Error] // why the consumer's deliveries do not arrive; outlives the session
	wasLinked atomic.Bool               // the API of the external upstream had subscribers when the session opened
	rejection atomic.Pointer[api.Error] // why the stream rejects the next message
	conflict  atomic.Pointer[api.Error] // the mirror's upstream has other messages under its sequences
	durable   atomic.Bool               // the upstream may have a durable consumer that the worker must delete

	submitMu      wait.Mutex // held while a batch is on its way to the engine
	submitsNoMore bool       // see endSubmissions. Guarded by submitMu

	// Owned by the service goroutine.
	batch       *engine.Batch // received and not submitted
	headerBuf   []byte        // scratch space for a header block
	locationBuf []byte        // scratch space for the value of the source header
	rejectedTo  position      // of the last message that an ingest transform has rejected

	// Owned by the run goroutine.
	lingering    string        // the ephemeral consumer of the last session, if that is not deleted yet
	releaseAt    int64         // earliest time of the next attempt to delete the consumers of predecessors
	releaseDelay time.Duration // the last pause between those attempts

	directGets   *directget.Service // for the upstream's name; nil if not serving. Owned by the run goroutine
	servesDirect atomic.Bool        // directGets is not nil
}

// startWorker requires s.mu.
func (s *Set) startWorker(upstream *api.StreamSource, n naming) (*worker, error) {
	w := &worker{
		number: workers.Add(1),

		set: s, env: s.env, stream: s.stream, upstream: upstream, isMirror: n == byStream, naming: n,
		done: make(chan struct{}),
	}
	var err error
	if w.filters, err = compileFilters(upstream); err != nil {
		return nil, err
	}
	w.label, w.rules = sourceLabel(upstream), sourceRules(w.filters)
	w.offsetName = w.label + " " + w.rules
	if list, found := s.inherited[w.offsetName]; found {
		w.predecessors.Store(&list)
	}
	w.progress.init()
	w.missed.worker = w
	w.missed.resumed = s.resuming
	w.durable.Store(w.ownsConsumer() && s.resuming)
	w.service, err = s.env.Broker.NewService(broker.ServiceOptions{
		Name: "copy of " + upstream.Name, MaxPending: maxInbox, NoEcho: true, Handle: w.handle, Drained: w.submit,
	})
	if err != nil {
		return nil, fmt.Errorf("copying stream %q: %w", upstream.Name, err)
	}
	service := contract.ServiceOf(w.service)
	service.IgnoreDrops() // a gap starts a new session
	service.ReadOriginals()
	ctx, cancel := context.WithCancelCause(context.Background())
	w.cancel = cancel
	go w.run(ctx)
	return w, nil
}

// ownsConsumer reports whether the worker creates its consumer. Otherwise the configuration names an existing one.
func (w *worker) ownsConsumer() bool { return w.upstream.Consumer == nil }

// close stops the worker and leaves its durable consumer in place.
func (w *worker) close() {
	w.cancel(nil)
	w.service.Close()
	<-w.done
}

// remove stops the worker for good. It deletes its durable consumer and those of its predecessors, which would retain
// messages on the upstream, unless one of the successors continues it.
func (w *worker) remove(successors []*worker) {
	w.cancel(errRemoved)
	<-w.done
	defer w.service.Close()
	for _, next := range successors {
		sameSource := next.offsetName == w.offsetName && next.isMirror == w.isMirror
		sameConsumer := next.ownsConsumer() && sameUpstream(next.upstream, w.upstream) &&
			(sameSource || next.consumerName() == w.consumerName())
		if sameConsumer && w.durable.Load() {
			next.durable.Store(true)
		}
		if sameSource {
			return
		}
	}
	if w.replaced {
		return
	}
	if w.ownsConsumer() { // even after an ephemeral one: a new retention of the upstream may have added a durable one
		w.deleteConsumer(w.consumerName())
	}
	for _, p := range w.knownPredecessors() {
		if p.Consumer != "" {
			w.deleteConsumer(p.Consumer)
		}
	}
}

// run runs one session after another, with a growing delay after failures, until the context ends.
func (w *worker) run(ctx context.Context) {
	defer close(w.done)
	defer w.serveDirectGets(false)
	defer w.deleteLingering()
	failures := 0
	var err error
	for delay := firstAttemptDelay; w.awaitRetry(ctx, delay); {
		err = w.reportable(w.runSession(ctx, err))
		if ctx.Err() != nil {
			return
		}
		var apiErr *api.Error
		switch {
		case err == errStartsLate, err == errTimeNotFound:
			delay = firstAttemptDelay
			continue
		case err == errConflict:
			w.serveDirectGets(false)
			failures++
		case errors.As(err, &apiErr):
			w.openErr.Store(apiErr)
			failures++
		case w.stream.Config().Sealed: // sealing is final, and retries only refresh the lag
			failures++
		case err == errNewLeader:
			failures = 0
		default:
			failures = 1
		}
		w.activity.failed(err, w.env.Now())
		delay = max(min(time.Duration(failures)*retryStep, maxRetryDelay), firstAttemptDelay)
		w.env.Log.Debug("Restarting a mirror or source", "upstream", w.upstream.Name, "reason", err)
	}
}

// runSession opens a session and monitors it. It returns why the session ended, which the next call gets as previous.
func (w *worker) runSession(ctx context.Context, previous error) (err error) {
	// Messages of the previous session may still be stored or rejected, and so move the offset.
	if err := w.progress.drain(ctx); err != nil {
		return err
	}
	// A stream from nats-server or another account keeps its upstream consumer, whose name the session must ask for.
	if err := w.loadImportedConsumer(ctx); err != nil {
		return err
	}
	if err := w.loadPredecessors(ctx); err != nil {
		return err
	}
	offset, err := w.loadOffset(ctx)
	switch {
	case errors.Is(err, engine.ErrUnreadable):
		// A source without a stored offset looks for its last copy, and that may be among the unreadable messages. Any
		// guess could repeat or skip messages. As an API error, the reason appears in the stream's info.
		return w.setupError("searching for the last copied message: " + wire.Redact(err).Error())
	case err != nil:
		return err
	}

	s := w.newSession(offset, w.startsByTime(offset, previous))
	defer func() { w.closeSession(s, err) }()
	if err := w.openSession(ctx, s); err != nil {
		return err
	}
	w.deleteLingering()
	if previous == errTimeNotFound { // this session has started by sequence instead
		w.env.Log.Warn("Copying continues without a check for sequences that the upstream uses again",
			"upstream", w.upstream.Name, "reason", previous)
	}
	w.openErr.Store(nil)
	// If an external upstream's API has subscribers now and loses them later, the connection to it is down. The session
	// then ends without waiting for a missed heartbeat.
	w.wasLinked.Store(w.linked())
	return w.monitorSession(ctx, s)
}

// startsByTime reports whether a session asks for the messages after the time of an offset, and not after its sequence.
// For a consumer that the configuration names, a start by time is a return to its ack floor. previous is why the last
// session has ended.
func (w *worker) startsByTime(offset position, previous error) bool {
	switch {
	case !offset.hasTime():
		// Nothing has been copied yet, or the offset is known only as a sequence.
		return false
	case previous == errStartsLate:
		// The last start by time was above the offset. A start by sequence gets any messages in between.
		return false
	case previous == errTimeNotFound:
		// The upstream could not search by time, as when some of its messages are unavailable. Copying must go on.
		return false
	case w.stream.Config().Sealed:
		// A sealed stream stores nothing more, so it has no use for messages under sequences that are used again.
		return false
	default:
		// Only a start by time finds the new messages of an upstream that was restored or recreated, and uses sequences
		// up to the offset again.
		return true
	}
}

// serveDirectGets starts or stops serving the direct gets that are addressed to the upstream.
func (w *worker) serveDirectGets(on bool) {
	switch {
	case on && w.directGets == nil:
		var err error
		if w.directGets, err = directget.Start(w.env, w.stream.Engine(), w.upstream.Name); err != nil {
			w.env.Log.Warn("Failed to serve direct gets for the upstream", "upstream", w.upstream.Name, "error", err)
		}
	case !on && w.directGets != nil:
		w.directGets.Close()
		w.directGets = nil
	}
	w.servesDirect.Store(w.directGets != nil)
}

func (w *worker) info() *api.SourceInfo {
	u := w.upstream
	info := &api.SourceInfo{
		Name: u.Name, External: u.External, FilterSubject: u.FilterSubject, Transforms: u.Transforms,
		Lag: w.lag.Load(), Active: -1,
		Error: cmp.Or(w.openErr.Load(), w.conflict.Load(), w.blocked.Load(), w.rejection.Load()),
	}
	if w.linkLost() { // the run goroutine may not have noticed yet
		info.Error = w.unreachable()
	}
	if activeAt := w.activeAt.Load(); activeAt != 0 {
		info.Active = time.Duration(max(w.env.Now()-activeAt, 0))
	}
	if !w.isMirror {
		offset, _ := w.progress.offset()
		info.Seq = offset.seq
	}
	return info
}

// workers numbers those of all streams. A stream that is created again must not pass for a retry of the old one.
var workers atomic.Uint64
