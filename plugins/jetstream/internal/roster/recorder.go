package roster

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// batchDelay is how long changes are batched if no response waits for them.
	batchDelay = 50 * time.Millisecond
	// flushTimeout bounds Flush. It is below the request timeout of clients.
	flushTimeout = 2 * time.Second
)

var errBehind = errors.New("the stream is behind its recorded consumers")

// Recorder copies the consumers of one stream to the meta group, for one term of leadership. It is safe for concurrent
// use.
type Recorder struct {
	meta   *meta.Cluster
	stream *engine.Stream
	ctx    context.Context // ends with Close, or with errBehind
	cancel context.CancelCauseFunc
	hurry  chan struct{} // ends the batch delay

	mu      sync.Mutex
	pending work
	agreed  uint64        // the recorded version after the last successful round
	next    *round        // the round that has not begun, if someone waits for it
	stopped chan struct{} // closed when the goroutine ends; nil while none runs
}

// work says which consumers may differ from their records.
type work struct {
	changed Names // by a request or for inactivity
	all     bool
}

// round is one attempt to make the record current.
type round struct {
	done chan struct{}
	err  error
}

// NewRecorder returns a recorder whose first round compares all consumers.
func NewRecorder(ctx context.Context, m *meta.Cluster, stream *engine.Stream) *Recorder {
	r := &Recorder{meta: m, stream: stream, hurry: make(chan struct{}, 1), pending: work{make(Names), true}}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	return r
}

// Changed notes that a consumer may have been created, updated or deleted.
func (r *Recorder) Changed(name string) {
	relevant := definitionOf(r.stream.Consumer(name)) != nil || r.meta.Consumer(r.stream.ID(), name) != nil
	r.mu.Lock()
	defer r.mu.Unlock()
	if !relevant && r.stopped == nil { // so the set stays small without a meta leader
		delete(r.pending.changed, name)
		return
	}
	r.pending.changed[name] = true
	r.resumeLocked()
}

// ChangedAll is Changed for every consumer.
func (r *Recorder) ChangedAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending.all = true
	r.resumeLocked()
}

// Tick repeats a round that has failed, and starts one if a former leader or a rescue has changed the record.
func (r *Recorder) Tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resumeLocked()
}

func (r *Recorder) dueLocked() bool {
	return r.pending.all || len(r.pending.changed) > 0 || r.meta.ConsumerVersion(r.stream.ID()).Number != r.agreed
}

func (r *Recorder) resumeLocked() {
	if r.stopped == nil && r.dueLocked() && r.Available() {
		r.startLocked()
	}
}

func (r *Recorder) startLocked() {
	if r.stopped == nil && r.ctx.Err() == nil {
		r.stopped = make(chan struct{})
		go r.run()
	}
}

// Available reports whether the meta group can be expected to record a change now.
func (r *Recorder) Available() bool { return r.meta.Leader() != "" }

// Flush waits until the changes so far are recorded. After an error they are recorded later.
func (r *Recorder) Flush(ctx context.Context) error {
	awaited := r.requestRound()
	if awaited == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	select {
	case <-awaited.done:
		return awaited.err
	case <-ctx.Done():
		return ctx.Err()
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

// requestRound starts a round without delay. It returns nil if none is needed.
func (r *Recorder) requestRound() *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped == nil && !r.dueLocked() {
		return nil
	}
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
	}
	select {
	case r.hurry <- struct{}{}:
	default:
	}
	r.startLocked()
	return r.next
}

// Behind reports whether the recorder has stopped because the stream needs [Restore].
func (r *Recorder) Behind() bool { return errors.Is(context.Cause(r.ctx), errBehind) }

// Close stops the recorder, and returns the consumers whose changes it has not recorded.
func (r *Recorder) Close() Names {
	r.cancel(nil)
	r.mu.Lock()
	stopped := r.stopped
	r.mu.Unlock()
	if stopped != nil {
		<-stopped
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.pending.changed)
}

func (r *Recorder) run() {
	for again := true; again; {
		select {
		case <-time.After(batchDelay):
		case <-r.hurry:
		case <-r.ctx.Done():
		}
		again = r.runRound()
	}
}

// runRound records the pending work, and reports whether another round must follow.
func (r *Recorder) runRound() bool {
	r.mu.Lock()
	taken, awaited := r.pending, r.next
	agreed := r.agreed
	r.pending = work{changed: make(Names)}
	r.next = nil
	r.mu.Unlock()

	version, err := r.record(taken, agreed)
	if errors.Is(err, errBehind) {
		r.cancel(err)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.agreed = version
	} else {
		maps.Copy(r.pending.changed, taken.changed)
		r.pending.all = true
	}
	if awaited != nil {
		awaited.err = err
		close(awaited.done)
	}
	moreWork := err == nil && r.dueLocked()
	if r.ctx.Err() == nil && (moreWork || r.next != nil) {
		return true
	}
	close(r.stopped)
	r.stopped = nil
	return false
}

// record makes the record match the stream, and returns its version.
func (r *Recorder) record(w work, agreed uint64) (uint64, error) {
	recorded := r.meta.ConsumerVersion(r.stream.ID())
	names := maps.Clone(w.changed)
	if w.all || recorded.Number != agreed {
		r.addAllNames(names)
	}
	for r.ctx.Err() == nil {
		change := r.takeDifferences(names)
		version, err := versionOf(r.ctx, r.stream) // this waits until the differences are committed
		switch {
		case err != nil:
			return 0, err
		case version < recorded.Number:
			return 0, errBehind
		case version == recorded.Number && len(change.Definitions) == 0 && !recorded.Partial:
			return version, nil
		}
		change.From = recorded.Number
		change.To.Number = version + 1
		if err := setVersion(r.ctx, r.stream, change.To.Number); err != nil {
			return 0, err
		}
		err = r.meta.RecordConsumers(r.ctx, change)
		if err != nil || !change.To.Partial {
			return change.To.Number, err
		}
		recorded = change.To
	}
	return 0, r.ctx.Err()
}

func (r *Recorder) addAllNames(names Names) {
	definitions, _ := r.meta.Consumers(r.stream.ID())
	for name := range definitions {
		names[name] = true
	}
	for _, e := range r.stream.Consumers() {
		names[e.Name()] = true
	}
}

// takeDifferences compares consumers with their records until a change is full, and removes them from names.
func (r *Recorder) takeDifferences(names Names) *meta.ConsumerChange {
	change := &meta.ConsumerChange{Stream: r.stream.ID()}
	for name := range names {
		definition := definitionOf(r.stream.Consumer(name))
		if !bytes.Equal(definition, r.meta.Consumer(change.Stream, name)) {
			added := change.Add(name, definition)
			if !added {
				break
			}
		}
		delete(names, name)
	}
	return change
}
