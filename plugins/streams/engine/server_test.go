package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// bubble runs a parallel test under synctest. There, synctest.Wait returns when all engines are idle, and a test that
// would wait for ever fails at once.
func bubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// subtest is bubble for a subtest.
func subtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("the error is %v, want %v", got, want)
	}
}

// want compares two values by their text, so that a list can be given as "[1 2]".
func want(t testing.TB, what string, got, wanted any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		t.Fatalf("%s: got %+v, want %+v", what, got, wanted)
	}
}

// capabilities names the stores of a server. All of them are memory stores that outlive its engine.
var capabilities = map[string]storage.Capability{
	"main":     storage.Persistent | storage.Local,
	"other":    storage.Persistent | storage.Local,
	"shared":   storage.Persistent,
	"volatile": storage.Local,
}

var errInjected = errors.New("injected failure")

// serverStores is the stores and the catalogue of a server, with the faults that a test asks for.
type serverStores struct {
	storeSet
	sessions    atomic.Int64 // that are open
	untilFail   atomic.Int64 // the call that takes this to 0 fails
	crowded     atomic.Bool
	down        atomic.Bool // no record can be read
	readOnly    atomic.Bool
	pageRecords atomic.Int64 // if not 0, the most records that a read returns
	askedBytes  atomic.Int64 // MaxBytes of the last read of messages
	// beforeRead and afterRead, if set, are called before and after messages are read.
	beforeRead, afterRead atomic.Pointer[func()]

	mu           sync.Mutex
	catalogue    map[storage.LogID]catalogueEntry
	unconfigured map[string]bool
	limits       storage.Limits
	damaged      map[recordID]readFault
	erased       []storage.Range      // of any message log
	durabilities []storage.Durability // of all batches
	holding      bool                 // the results of batches are not reported
	held         []func()             // reports them
	// adapt, if set, changes each new session.
	adapt func(store string, session *engine.Session)
}

type catalogueEntry struct{ store, label string }

type recordID struct {
	log storage.LogID
	seq uint64
}

func (d *serverStores) injected() error {
	if d.untilFail.Add(-1) == 0 {
		return errInjected
	}
	return nil
}

// edit changes the fields that the mutex guards.
func (d *serverStores) edit(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

func (d *serverStores) Names() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.storeSet)), func(name string) bool {
		return d.unconfigured[name]
	})
}

func (d *serverStores) Open(ctx context.Context, name string) (engine.Session, error) {
	if !slices.Contains(d.Names(), name) {
		return engine.Session{}, fmt.Errorf("there is no store %q", name)
	}
	if err := d.injected(); err != nil {
		return engine.Session{}, err
	}
	s, err := d.storeSet.Open(ctx, name)
	d.sessions.Add(1)
	s.Store = &serverSession{Store: s.Store, stores: d}
	s.Description.Capabilities &^= storage.Persistent | storage.Local
	s.Description.Capabilities |= capabilities[name]
	s.Opening.Gauge = d.crowded.Load
	d.edit(func() {
		s.Description.Limits = d.limits
		if d.adapt != nil {
			d.adapt(name, &s)
		}
	})
	return s, err
}

func (d *serverStores) Place(id storage.LogID, store, label string) error {
	if err := d.injected(); err != nil {
		return err
	}
	d.edit(func() { d.catalogue[id] = catalogueEntry{store, label} })
	return nil
}

func (d *serverStores) Forget(id storage.LogID) error {
	d.edit(func() { delete(d.catalogue, id) })
	return nil
}

func (d *serverStores) Where(id storage.LogID) (store string) {
	d.edit(func() { store = d.catalogue[id].store })
	return store
}

func (d *serverStores) Placed(visit func(storage.LogID, string, string)) {
	var entries map[storage.LogID]catalogueEntry
	d.edit(func() { entries = maps.Clone(d.catalogue) })
	for id, entry := range entries {
		visit(id, entry.store, entry.label)
	}
}

// observe notes what operations erase, and ends the damage of the records that they replace.
func (d *serverStores) observe(ops []storage.Op) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, op := range ops {
		if op.Erase {
			d.erased = append(d.erased, op.Ranges...)
		}
		for _, r := range op.Records {
			delete(d.damaged, recordID{op.Log, r.Seq})
		}
	}
}

type serverSession struct {
	storage.Store
	stores *serverStores
	closed atomic.Bool
}

func (s *serverSession) Submit(b *storage.Batch, done func(error)) error {
	if s.stores.readOnly.Load() {
		return storage.ErrStopped
	}
	if err := s.stores.injected(); err != nil {
		return err
	}
	s.stores.observe(b.Ops)
	s.stores.edit(func() { s.stores.durabilities = append(s.stores.durabilities, b.Durability) })
	return s.Store.Submit(b, func(err error) {
		var holding bool
		s.stores.edit(func() {
			holding = s.stores.holding
			if holding {
				s.stores.held = append(s.stores.held, func() { done(err) })
			}
		})
		if !holding {
			done(err)
		}
	})
}

func (s *serverSession) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.stores.readOnly.Load() {
		return storage.Opening{}, storage.ErrFull
	}
	return s.Store.Reopen(ctx)
}

// Read ends a page before a damaged record, and fails if that is the first one.
func (s *serverSession) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	d := s.stores
	if _, log := layout.SplitLogID(q.Log); log == layout.Messages {
		d.askedBytes.Store(int64(q.MaxBytes))
		if before := d.beforeRead.Load(); before != nil {
			(*before)()
		}
		if after := d.afterRead.Load(); after != nil {
			defer (*after)()
		}
	}
	if most := int(d.pageRecords.Load()); most > 0 && (q.MaxRecords == 0 || q.MaxRecords > most) {
		q = new(*q)
		q.MaxRecords = most
	}
	if d.down.Load() {
		return storage.ErrRemote
	}
	if err := errors.Join(d.injected(), s.Store.Read(ctx, q, f)); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, r := range f.Records {
		fault, damaged := d.damaged[recordID{q.Log, r.Seq}]
		switch {
		case !damaged:
		case i == 0:
			one := storage.Range{First: r.Seq, Last: r.Seq}
			return &storage.DamageError{Log: q.Log, Range: one, Missing: fault == missing}
		default:
			f.Records, f.More, f.Next = f.Records[:i], true, r.Seq
			return nil
		}
	}
	return nil
}

// Logs lists all damage, as a store does after its scrubber has run.
func (s *serverSession) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	if err := s.stores.injected(); err != nil {
		return nil, err
	}
	logs, err := s.Store.Logs(ctx, from, n)
	s.stores.mu.Lock()
	defer s.stores.mu.Unlock()
	for i := range logs {
		l := &logs[i]
		for seq := l.First; len(s.stores.damaged) > 0 && seq <= l.Last; seq++ {
			if _, damaged := s.stores.damaged[recordID{l.ID, seq}]; damaged {
				l.Damage = append(l.Damage, storage.Range{First: seq, Last: seq})
			}
		}
	}
	return logs, err
}

func (s *serverSession) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	if err := s.stores.injected(); err != nil {
		return nil, err
	}
	return s.Store.Documents(ctx, from, to, n)
}

func (s *serverSession) Close(ctx context.Context) (storage.State, error) {
	wasClosed := s.closed.Swap(true)
	if !wasClosed {
		s.stores.sessions.Add(-1)
	}
	return s.Store.Close(ctx)
}

// logBuffer is the log of a server.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// server is an engine with several stores, a catalogue, high-water marks and a log. It must run in a bubble. Its
// fixture has the stream that was last created or adopted.
type server struct {
	*fixture
	disks     *serverStores
	marks     *highwater.Tracker
	announced atomic.Int64 // marks
	log       logBuffer
	options   engine.Options
	running   bool
}

func newServer(t *testing.T) *server { return newServerOn(t, clocktest.New()) }

func newServerOn(t *testing.T, clock *clocktest.Manual) *server {
	s := &server{
		fixture: &fixture{TB: t, clock: clock, stores: storeSet{}, frontend: newEventFrontend()},
		options: engine.Options{}.OftenCheckpointed().OnlyIfPersistent(),
	}
	for name := range capabilities {
		s.stores[name] = openStore(t, "memory", "")
	}
	s.disks = &serverStores{
		storeSet: s.stores, catalogue: make(map[storage.LogID]catalogueEntry), unconfigured: make(map[string]bool),
		damaged: make(map[recordID]readFault),
	}
	table, err := highwater.Open("")
	must(t, err)
	s.marks = &highwater.Tracker{
		Table: table, Applies: func(kind string, _ []byte) bool { return kind == "test" }, Wake: func() {},
		Announce: func(highwater.ID, highwater.Mark) { s.announced.Add(1) },
	}
	t.Cleanup(func() {
		s.stop()
		must(t, s.stores.Close())
	})
	s.start()
	return s
}

func (s *server) start() {
	s.Helper()
	s.options.Stores = s.disks
	if s.options.Clock == nil {
		s.options.Clock = s.clock
	}
	s.options.Log = slog.New(slog.NewTextHandler(&s.log, nil))
	e, err := engine.Open(budget.With(highwater.With(context.Background(), s.marks), s.budgets), s.options)
	must(s, err)
	s.engine = e
	s.running = true
}

// stop closes the engine, which must close every session that it has opened.
func (s *server) stop() {
	s.Helper()
	if !s.running {
		return
	}
	s.running = false
	s.disks.untilFail.Store(0)
	if err := s.engine.Close(context.Background()); err != nil {
		s.Errorf("closing the engine: %v", err)
	}
	if open := s.disks.sessions.Load(); open != 0 {
		s.Errorf("%d sessions are still open", open)
	}
}

// reboot starts a new engine, and adopts its streams.
func (s *server) reboot() {
	s.Helper()
	s.stop()
	s.start()
	s.adopt(s.engine.Recovered()...)
}

// crash is reboot, but the engine writes nothing more before it ends.
func (s *server) crash() {
	s.Helper()
	synctest.Wait()
	s.disks.readOnly.Store(true)
	s.running = false
	_ = s.engine.Close(context.Background()) // fails if it has something to write
	s.disks.readOnly.Store(false)
	s.reboot()
}

// adaptSessions reboots the server with sessions that a function has changed.
func (s *server) adaptSessions(adapt func(store string, session *engine.Session)) {
	s.Helper()
	s.stop()
	s.disks.edit(func() { s.disks.adapt = adapt })
	s.reboot()
}

func (s *server) adopt(streams ...*engine.Stream) {
	for _, stream := range streams {
		if stream.Name().Kind == "test" {
			s.stream = stream
			stream.Adopt(s.frontend)
		}
	}
	synctest.Wait()
}

func named(stream string) engine.Name { return engine.Name{Kind: "test", Account: "A", Stream: stream} }

// create makes a stream, by default in the store "main".
func (s *server) create(name string, settings engine.Settings) *engine.Stream {
	s.Helper()
	if settings.Store == "" {
		settings.Store = "main"
	}
	stream, err := s.engine.Create(s.Context(), named(name), settings, []byte("config"), s.frontend)
	must(s, err)
	s.stream = stream
	return stream
}

// serverWith returns a server with the stream "S", and a message for each subject.
func serverWith(t *testing.T, settings engine.Settings, subjects ...string) *server {
	s := newServer(t)
	s.create("S", settings)
	s.publish(subjects...)
	return s
}

// elapse lets time pass in steps of up to a second, after each of which the engines finish their work.
func (s *server) elapse(d time.Duration) {
	for synctest.Wait(); d > 0; d -= time.Second {
		s.clock.Advance(min(d, time.Second))
		synctest.Wait()
	}
}

// writesDuring returns the durability of each batch that the server's stores get during a function.
func (s *server) writesDuring(f func()) (batches []storage.Durability) {
	synctest.Wait()
	s.disks.edit(func() { s.disks.durabilities = nil })
	f()
	synctest.Wait()
	s.disks.edit(func() { batches = s.disks.durabilities })
	return batches
}

// withoutCommits runs a function, during which the stores report no batch as done.
func (s *server) withoutCommits(f func()) {
	synctest.Wait()
	s.disks.edit(func() { s.disks.holding = true })
	defer func() {
		synctest.Wait()
		var held []func()
		s.disks.edit(func() {
			held = s.disks.held
			s.disks.held, s.disks.holding = nil, false
		})
		for _, report := range held {
			report()
		}
		synctest.Wait()
	}()
	f()
}

// inBackground starts a function, and lets it run until it ends or waits. The channel gets its result.
func inBackground[T any](f func() T) <-chan T {
	result := make(chan T, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}

// duringNextRead calls a function once, after the next read of messages has begun.
func (s *server) duringNextRead(f func()) {
	s.disks.beforeRead.Store(new(func() {
		s.disks.beforeRead.Store(nil)
		f()
	}))
}

// afterNextRead calls a function once, when the next read of messages has its result.
func (s *server) afterNextRead(f func()) {
	s.disks.afterRead.Store(new(func() {
		s.disks.afterRead.Store(nil)
		f()
	}))
}

// woken returns the names of the consumers that have become ready since the last call.
func (s *server) woken() (names []string) {
	for synctest.Wait(); len(s.frontend.ready) > 0; {
		names = append(names, (<-s.frontend.ready).Name())
	}
	slices.Sort(names)
	return names
}

// happened returns the events since the last call, such as "exhausted 3".
func (s *server) happened() (events []string) {
	kinds := []string{"stopped", "resumed", "exhausted", "terminated", "disappeared", "marked"}
	for synctest.Wait(); len(s.frontend.events) > 0; {
		e := <-s.frontend.events
		events = append(events, fmt.Sprint(kinds[e.Kind], " ", e.Seq))
	}
	return events
}

// contents returns the messages of the server's stream in the store "main".
func (s *server) contents() string {
	s.Helper()
	synctest.Wait()
	return s.stored("main", s.stream.ID())
}

func (s *server) update(settings engine.Settings) {
	s.Helper()
	must(s, s.stream.Update(s.Context(), settings, nil))
}

func (s *server) remove(seqs ...uint64) {
	s.Helper()
	for _, seq := range seqs {
		must(s, s.stream.Remove(s.Context(), seq, false))
	}
}

// repair ends all damage.
func (s *server) repair() { s.disks.edit(func() { clear(s.disks.damaged) }) }

// damage makes records of the server's stream unreadable, until they are written again.
func (s *server) damage(log layout.Log, fault readFault, seqs ...uint64) {
	id := layout.StreamID(s.stream.ID()).Log(log)
	s.disks.edit(func() {
		for _, seq := range seqs {
			s.disks.damaged[recordID{id, seq}] = fault
		}
	})
}

// reader reads a store without its faults.
func (s *server) reader(store string) storage.Reader {
	session, _ := s.stores[store].Session()
	return session
}

// stored returns the messages that a store has of a stream, such as "1:a 3:b". It ignores damage.
func (s *server) stored(store string, id layout.StreamID) string {
	s.Helper()
	var messages []string
	err := storage.EachRecord(s.Context(), s.reader(store), id.Log(layout.Messages), storage.Range{First: 1},
		func(page []storage.Record) error {
			for _, r := range page {
				messages = append(messages, fmt.Sprintf("%d:%s", r.Seq, r.Subject))
			}
			return nil
		})
	if errors.Is(err, storage.ErrNoLog) {
		return "no log"
	}
	must(s, err)
	return strings.Join(messages, " ")
}

// documents returns the first letter of each key in a store, which tells the kind of the document.
func (s *server) documents(store string) (kinds string) {
	s.Helper()
	must(s, storage.EachDocument(s.Context(), s.reader(store), func(d *storage.Document) error {
		kinds += string(d.Key[:1])
		return nil
	}))
	return kinds
}

// wantEmpty checks that a store has nothing, and that the catalogue places nothing in it.
func (s *server) wantEmpty(store string) {
	s.Helper()
	logs, err := s.reader(store).Logs(s.Context(), storage.LogID{}, 100)
	must(s, err)
	want(s, "logs in "+store, logs, "[]")
	want(s, "documents in "+store, s.documents(store), "")
}

// placed returns the stores in which the catalogue has any log. It ignores checkpoint logs, which are entered some time
// before they exist.
func (s *server) placed() (stores []string) {
	s.disks.Placed(func(id storage.LogID, store, _ string) {
		if _, log := layout.SplitLogID(id); log != layout.Checkpoints {
			stores = append(stores, store)
		}
	})
	slices.Sort(stores)
	return slices.Compact(stores)
}

// write changes a store behind the engine's back.
func (s *server) write(store string, ops ...storage.Op) {
	s.Helper()
	session, opening := s.stores[store].Session()
	must(s, (&storeio.Session{Store: session, Epoch: opening.Epoch}).Apply(s.Context(), ops...))
}

// messagesOf returns the messages that a stream serves, such as "1:a 3:b".
func messagesOf(t testing.TB, s *engine.Stream) string {
	t.Helper()
	synctest.Wait()
	var messages []string
	for q := (engine.Lookup{Select: engine.From, Messages: 100}); ; {
		var f storage.Frame
		_, err := s.Get(t.Context(), &q, &f)
		if errors.Is(err, engine.ErrNotFound) {
			return strings.Join(messages, " ")
		}
		must(t, err)
		for _, r := range f.Records {
			messages = append(messages, fmt.Sprintf("%d:%s", r.Seq, r.Subject))
			q.Seq = r.Seq + 1
		}
	}
}

// eachFailure runs a test once for each call of the stores that its operation makes. In run n, failing makes the nth
// call fail while it runs the operation on a server.
func eachFailure(t *testing.T, test func(t *testing.T, failing func(*server, func() error) error)) {
	t.Parallel()
	for n, reached := int64(1), true; reached && !t.Failed(); n++ {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("call %d has failed", n)
				}
			}()
			test(t, func(s *server, operation func() error) error {
				synctest.Wait()
				s.disks.untilFail.Store(n)
				err := operation()
				reached = s.disks.untilFail.Swap(0) <= 0
				if !reached {
					must(t, err)
				}
				return err
			})
		})
	}
}
