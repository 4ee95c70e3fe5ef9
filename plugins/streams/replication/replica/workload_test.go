package replica_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// workload is the clients of a simulation. They are quick around faults and changes of leader, and slow otherwise.
type workload struct {
	*cluster
	history  *history
	keyOrder *keyOrder
	ctx      context.Context
	cancel   context.CancelFunc
	clients  sync.WaitGroup
	paceMu   sync.Mutex
	busyTill time.Time
	wake     chan struct{} // closed when a burst begins
}

const (
	workerConsumer = "worker"
	ackWait        = 300 * time.Millisecond
)

func startWorkload(c *cluster) *workload {
	w := &workload{cluster: c, history: newHistory(c), keyOrder: newKeyOrder(c), wake: make(chan struct{})}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	c.leader().addConsumer(workerConsumer, engine.ConsumerSettings{Filters: []string{"log.>"}, AckWait: ackWait})
	w.startKeyed()
	for id := range 2 {
		w.clients.Go(func() { w.publishAll(id) })
		w.clients.Go(func() { w.repeat(func(s *server) { w.compareAndSet(s, id) }) })
	}
	w.clients.Go(w.createOnAllLeaders)
	w.clients.Go(func() { w.repeat(func(s *server) { w.consume(s, true) }) })
	w.clients.Go(func() { w.repeat(w.administer) })
	if c.settings.Retention == engine.Limits {
		w.clients.Go(func() { w.repeat(w.watch) })
	}
	w.clients.Go(w.watchLeaders)
	return w
}

// burst makes the clients work without pauses for some time.
func (w *workload) burst(d time.Duration) {
	w.paceMu.Lock()
	defer w.paceMu.Unlock()
	w.busyTill = time.Now().Add(d)
	close(w.wake)
	w.wake = make(chan struct{})
}

// watchLeaders starts a burst whenever a server begins to lead.
func (w *workload) watchLeaders() {
	for {
		select {
		case <-w.elected:
			w.burst(5 * time.Millisecond)
		case <-w.ctx.Done():
			return
		}
	}
}

// next waits for a client's next turn, and returns a server that believes it leads. It returns nil at the end.
func (w *workload) next() *server {
	for {
		w.paceMu.Lock()
		pause, wake := 4*time.Second, w.wake
		if time.Now().Before(w.busyTill) {
			pause = 2 * time.Millisecond
		}
		w.paceMu.Unlock()
		select {
		case <-time.After(w.upTo(pause)):
		case <-wake:
		case <-w.ctx.Done():
			return nil
		}
		if leaders := w.leaders(); len(leaders) > 0 {
			return leaders[w.chance.IntN(len(leaders))]
		}
	}
}

func (w *workload) repeat(request func(*server)) {
	for s := w.next(); s != nil; s = w.next() {
		request(s)
	}
}

// publishAll publishes messages with IDs, and retries each until it is acknowledged.
func (w *workload) publishAll(client int) {
	n := 0
	w.repeat(func(s *server) {
		id := fmt.Sprintf("log.%d.%d", client, n)
		m := message(id, fmt.Sprintf("%0*d", 1+n%7*50, n))
		m.ID = []byte(id)
		if outcome := s.request(m); outcome.Err == nil {
			w.history.observed(outcome.Seq, m.Subject, m.Body)
			n++
		}
	})
}

// sequenceProbe learns which sequence a message gets if it is committed.
type sequenceProbe chan uint64

func (p sequenceProbe) Derive(_ *engine.Message, _, seq uint64) error {
	p <- seq
	return nil
}

func (sequenceProbe) Forget([]byte) {}

// compareAndSet reads a key on any replica, and then updates it if it is unchanged.
func (w *workload) compareAndSet(s *server, client int) {
	key, op := fmt.Sprint("kv.", w.chance.IntN(2)), casOp{client: client}
	if running := w.running(); len(running) > 0 {
		reader := running[w.chance.IntN(len(running))]
		if reader.replica.WaitReadable(w.ctx) != nil {
			reader = s
		}
		if r, err := reader.get(engine.Lookup{Select: engine.Latest, Filters: []string{key}}); err == nil {
			w.history.observed(r.Seq, r.Subject, r.Payload)
			op.expect = r.Seq
		}
	}
	w.update(s, key, op)
}

// createOnAllLeaders tries to create a key that usually exists. The refusal names the key's last sequence, and must not
// be stale. It does not wait for an answer before it goes on, so it also meets a deposed leader after a later update.
func (w *workload) createOnAllLeaders() {
	w.repeat(func(*server) {
		key := fmt.Sprint("kv.", w.chance.IntN(2))
		for _, s := range w.leaders() {
			w.clients.Go(func() { w.update(s, key, casOp{client: 2}) })
		}
	})
}

// update publishes to a key if it has the expected sequence, and records the outcome.
func (w *workload) update(s *server, key string, op casOp) {
	m, probe := message(key, fmt.Sprint(w.chance.Uint64())), make(sequenceProbe, 1)
	m.Expect, m.Deriver = engine.Expect{Which: engine.ExpectLastOfSubject, LastOfSubject: op.expect}, probe
	op.key, op.call = key, w.history.now()
	op.outcome = s.request(m)
	if op.done = w.history.now(); len(probe) > 0 {
		op.seq = <-probe
	}
	if op.outcome.Err == nil {
		w.history.observed(op.outcome.Seq, m.Subject, m.Body)
	}
	w.history.addCAS(op)
}

// consume fetches a few messages and acknowledges them. A careless client also skips some, or awaits no confirmation.
func (w *workload) consume(s *server, careless bool) {
	c := s.stream().Consumer(workerConsumer)
	if c == nil {
		if s.barrier() == nil && s.stream().Consumer(workerConsumer) == nil && s.replica.Leading() {
			w.Violate("%s leads without the consumer", s.name)
		}
		return
	}
	deliveries, _ := s.fetch(c, 1+w.chance.IntN(4)) // after an error there are none
	for i := range deliveries {
		w.history.delivered(&deliveries[i])
	}
	for i := range deliveries {
		d := &deliveries[i]
		switch choice := w.chance.IntN(10); {
		case careless && choice == 0:
		case careless && choice == 1:
			c.Acknowledge(engine.Acknowledgement{Kind: engine.Nak, Seq: d.Seq, Position: d.Position}, nil)
		case careless && choice < 5:
			w.history.acknowledging(d.Seq)
			c.Acknowledge(engine.Acknowledgement{Seq: d.Seq, Position: d.Position}, nil)
		default:
			if w.history.acknowledging(d.Seq); s.acknowledge(c, d) == nil {
				w.history.confirmed(d.Seq)
			}
		}
	}
}

// watch reads the keys through an ordered consumer, whose stored state lags. The comparison of the replicas checks it.
func (w *workload) watch(s *server) {
	_ = s.within(func(ctx context.Context) (err error) { // any request may fail
		c := s.stream().Consumer("watcher")
		switch choice := w.chance.IntN(12); {
		case c == nil:
			_, err = s.stream().AddConsumer(ctx, "watcher", engine.ConsumerSettings{
				Ack: engine.AckNone, Ordered: true, Start: engine.StartWithLastPerSubject,
			}, nil)
		case choice == 0:
			err = c.Delete(ctx)
		case choice == 1:
			c.SkipUsedPositions()
		default:
			var page engine.Page
			err = c.Fetch(ctx, 1, &page)
			for _, d := range page.Deliveries {
				w.history.observed(d.Seq, d.Subject, d.Payload)
				if choice == 2 {
					c.Return([]uint64{d.Seq})
				}
			}
		}
		return err
	})
}

// administer makes a change of another kind. The comparison of the replicas checks its effect.
func (w *workload) administer(s *server) {
	stream := s.stream()
	_ = s.within(func(ctx context.Context) error { // any request may fail
		other := stream.Consumer("other")
		switch choice := w.chance.IntN(12); {
		case choice < 3:
			m := message(fmt.Sprint("tmp.", w.chance.IntN(3)), "temporary")
			m.TTL = w.upTo(3 * time.Second)
			return s.request(m).Err
		case choice == 3:
			_, err := stream.Purge(ctx, engine.Purge{Filter: "tmp.0"})
			return err
		case choice == 4:
			return stream.Remove(ctx, stream.LastOf([]byte("tmp.1")), true)
		case choice == 5:
			return stream.Update(ctx, stream.Settings(), fmt.Append(nil, w.chance.Uint64()))
		case choice == 6: // far enough for a checkpoint
			return stream.Skip(ctx, stream.State().Last+5000)
		case choice == 7:
			if worker := stream.Consumer(workerConsumer); worker != nil {
				return worker.Update(ctx, worker.Settings(), fmt.Append(nil, w.chance.Uint64()))
			}
			return nil
		case other == nil:
			_, err := stream.AddConsumer(ctx, "other", engine.ConsumerSettings{Filters: []string{"tmp.>"}}, nil)
			return err
		case choice < 11:
			var page engine.Page
			err := other.Fetch(ctx, 2, &page)
			for i := range 1500 * len(page.Deliveries) { // enough for the consumer log to be truncated
				other.Acknowledge(engine.Acknowledgement{Kind: engine.Progress, Seq: page.Deliveries[i/1500].Seq}, nil)
			}
			return err
		default:
			return other.Delete(ctx)
		}
	})
}

func (w *workload) stop() {
	w.cancel()
	w.clients.Wait()
}

// finish stops the clients, checks that the stream has recovered, and checks the history.
func (w *workload) finish() {
	w.burst(10 * time.Millisecond)
	time.Sleep(10 * time.Millisecond)
	w.stop()
	w.converge()
	w.await("the consumer to finish", func() bool {
		s := w.leader()
		last := message("log.last", "published after healing")
		last.ID = last.Subject
		outcome := s.request(last)
		if outcome.Err != nil {
			return false
		}
		w.history.observed(outcome.Seq, last.Subject, last.Body)
		for range 4 {
			w.consume(s, false)
		}
		state := s.stream().Consumer(workerConsumer).State()
		return state.Pending == 0 && state.Remaining == 0 && s.barrier() == nil
	})
	w.finishKeyed()
	time.Sleep(16 * time.Second) // for the last expiry, trimming and state check
	leader := w.converge()
	want := leader.contents()
	for _, name := range w.wanted {
		for seq, got := range w.server(name).contents() {
			if got != want[seq] {
				w.Violate("message %d is %q on %s, but %q on the leader", seq, got, name, want[seq])
			}
		}
	}
	w.history.check(want, w.settings.Retention)
}

// isUnknown reports whether a request that failed may have taken effect.
func isUnknown(err error) bool { return errors.Is(err, engine.ErrUnknown) }
