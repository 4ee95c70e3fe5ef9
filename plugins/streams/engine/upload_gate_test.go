package engine_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// objectStore stands for the object store of a server's store "main". It is never reachable, but the store knows the
// times of the messages that it has uploaded.
type objectStore struct {
	storage.Remote
	uploaded atomic.Uint64 // the highest sequence

	mu    sync.Mutex
	gate  storage.UploadGate
	state string // "gated", "local" or "free"
}

func (o *objectStore) SetUploadGate(_ storage.LogID, gate storage.UploadGate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.gate = gate
	o.state = map[bool]string{true: "free", false: "gated"}[gate == nil]
}

func (o *objectStore) KeepLocal(storage.LogID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state = "local"
}

func (o *objectStore) status() (string, storage.UploadGate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state, o.gate
}

func (o *objectStore) wantState(t *testing.T, wanted string) {
	t.Helper()
	state, _ := o.status()
	want(t, "the message log is", state, wanted)
}

// allowed returns the highest sequence that the stream lets its store upload.
func (o *objectStore) allowed(t *testing.T) uint64 {
	_, gate := o.status()
	return gate(t.Context())
}

type tieredStore struct {
	storage.Store
	objects *objectStore
}

func (s tieredStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	_, log := layout.SplitLogID(q.Log)
	if log == layout.Messages && !q.TimesOnly && q.From <= s.objects.uploaded.Load() {
		return storage.ErrRemote
	}
	return s.Store.Read(ctx, q, f)
}

// addObjectStore reboots a server with the usual checkpoints and an object store.
func (s *server) addObjectStore() *objectStore {
	objects := new(objectStore)
	s.options = engine.Options{Tiering: s.options.Tiering}
	s.adaptSessions(func(store string, session *engine.Session) {
		if store == "main" {
			session.Store, session.Opening.Remote = tieredStore{session.Store, objects}, objects
		}
	})
	return objects
}

func TestStartNeedsNoMessageThatTheGateHasLetGo(t *testing.T) {
	t.Parallel()
	for name, beyond := range map[string]uint64{"what it allows": 0, "the last message too": 1} {
		subtest(t, name, func(t *testing.T) {
			s := newServer(t)
			objects := s.addObjectStore()
			s.create("S", engine.Settings{})
			want(t, "allowed in an empty stream", objects.allowed(t), 0)
			s.publish("a", "b", "c")
			want(t, "allowed", objects.allowed(t), 2)
			s.publish("d")
			want(t, "allowed later", objects.allowed(t), 3)
			want(t, "writes for a further question", s.writesDuring(func() { objects.allowed(t) }), "[]")
			state := s.stream.State()
			objects.uploaded.Store(3 + beyond)
			s.crash()
			must(t, s.stream.Refusing())
			want(t, "state", s.stream.State(), state)
			want(t, "allowed after the start", objects.allowed(t), 3)
		})
	}
}

func TestGateOfAStoppedStreamAllowsWhatIsCovered(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer(t)
		objects := s.addObjectStore()
		s.create("S", engine.Settings{})
		s.publish("a", "b")
		objects.allowed(t)
		s.publish("c")
		s.disks.readOnly.Store(true)
		for range 2 {
			s.try("d", nil)
			s.elapse(0)
		}
		want(t, "allowed", objects.allowed(t), 1)
		s.crash()
	})
}

func TestGateAllowsNothingThatAFailedCheckpointWouldCover(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		failingCall int64
		later       uint64
	}{"the catalogue fails, so none will come": {1, storage.MaxSequence}, "its write fails": {2, 1}} {
		subtest(t, name, func(t *testing.T) {
			s := newServer(t)
			objects := s.addObjectStore()
			s.create("S", engine.Settings{})
			s.publish("a", "b")
			s.elapse(0)
			s.disks.untilFail.Store(test.failingCall)
			want(t, "allowed", objects.allowed(t), 0)
			s.elapse(time.Second)
			want(t, "allowed later", objects.allowed(t), test.later)
			want(t, "warned", s.log.count("Checkpoints are disabled") == 1, test.later == storage.MaxSequence)
		})
	}
}

func TestGateLeavesWithItsStream(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer(t)
		objects := s.addObjectStore()
		s.create("S", engine.Settings{})
		objects.wantState(t, "gated")
		for _, step := range [][2]string{{"other", "free"}, {"main", "gated"}} {
			must(t, s.stream.MoveTo(t.Context(), step[0]))
			s.elapse(time.Second)
			objects.wantState(t, step[1])
		}
		s.stop()
		objects.wantState(t, "free")
		s.options.Tiering = serverState{}
		s.reboot()
		objects.wantState(t, "local")
		must(t, s.stream.Delete(t.Context()))
		objects.wantState(t, "free")
	})
}

func TestFollowerCoversItsMessagesWithTheNextBatchOrAtItsStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 1)
		leader, m := members[0], g.newMember()
		objects := m.addObjectStore()
		m.cutOff.Store(true)
		m.attach()
		must(t, m.catchUp(&copySource{from: leader}))
		leader.publish("a", "b", "c")
		m.elapse(0)
		want(t, "allowed at first", objects.allowed(t), 0)
		leader.publish("d")
		m.elapse(0)
		want(t, "allowed after the next batch", objects.allowed(t), 3)
		leader.publish("e")
		leader.publish("f")
		m.restart()
		want(t, "allowed after a start", objects.allowed(t), 5)
		g.wantEqual()
		unreachable := &copySource{from: leader, before: func() error { return errUnreachable }}
		wantError(t, m.catchUp(unreachable), errUnreachable)
		want(t, "allowed in an unfinished copy", objects.allowed(t), uint64(storage.MaxSequence))
	})
}
