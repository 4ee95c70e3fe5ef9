package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestStreamThatIsBehindItsMarkContinuesAfterIt(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings engine.Settings
		subjects []string
		mark     highwater.Mark
		next     uint64
		lost     string
	}{
		"older copy":             {subjects: []string{"a"}, mark: highwater.Mark{Last: 4}, next: 5, lost: "[{2 4}]"},
		"one message behind":     {subjects: []string{"a"}, mark: highwater.Mark{Last: 2}, next: 3, lost: "[{2 2}]"},
		"at its mark":            {subjects: []string{"a"}, mark: highwater.Mark{Last: 1}, next: 2, lost: "[]"},
		"empty":                  {mark: highwater.Mark{Last: 4}, next: 5, lost: "[{1 4}]"},
		"empty, and was drained": {mark: highwater.Mark{Last: 4, Drained: true}, next: 5, lost: "[]"},
		"older than its drain": {
			subjects: []string{"a"}, mark: highwater.Mark{Last: 4, Drained: true}, next: 5, lost: "[{2 4}]",
		},
		"volatile":  {settings: engine.Settings{Store: "volatile"}, mark: highwater.Mark{Last: 4}, next: 1, lost: "[]"},
		"importing": {settings: engine.Settings{Importing: true}, mark: highwater.Mark{Last: 4}, next: 1, lost: "[]"},
		"absurd":    {mark: highwater.Mark{Last: storage.MaxSequence}, next: 1, lost: "[]"},
	} {
		for event, learn := range map[string]func(*server){
			"start": func(s *server) {
				s.stop()
				s.marks.Raise(s.stream.ID(), test.mark)
				s.reboot()
			},
			"news from another server": func(s *server) {
				s.marks.Raise(s.stream.ID(), test.mark)
				s.marks.Sample()
			},
		} {
			subtest(t, name+"/"+event, func(t *testing.T) {
				s := serverWith(t, test.settings, test.subjects...)
				learn(s)
				s.reboot()
				want(t, "lost", s.stream.Lost().Ranges, test.lost)
				want(t, "reported", s.log.count("the store has an older copy") == 1, test.lost != "[]")
				want(t, "next sequence", s.try("b", nil).Seq, test.next)
			})
		}
	}
}

func TestNewLeaderContinuesAfterItsMark(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 2)
		m := members[1]
		members[0].publish("a")
		must(t, members[0].stream.Remove(t.Context(), 1, false))
		m.elapse(3 * time.Second)
		m.marks.Sample()
		want(t, "a follower's mark", []any{m.marks.Get(g.id).Last, m.marks.Get(g.id).Drained}, "[1 false]")
		m.marks.Raise(g.id, highwater.Mark{Last: 3})
		m.marks.Sample()
		want(t, "last of the follower", m.stream.State().Last, 1)
		g.elect(m)
		g.wantEqual()
		want(t, "lost", members[0].stream.Lost().Ranges, "[{2 3}]")

		old := members[0]
		must(t, old.release().Detach(t.Context()))
		old.marks.Forget(g.id)
		old.attach(func(o *engine.ReplicaOptions) { o.Obsolete = true })
		must(t, old.release().Detach(t.Context()))
		want(t, "mark of an obsolete copy", old.marks.Get(g.id), highwater.Mark{})
	})
}

func TestMarkSaysThatAStreamIsDrainedOnlyWhileItStaysEmpty(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a")
		id := s.stream.ID()
		mark := func() []any { return []any{s.marks.Get(id).Last, s.marks.Get(id).Drained, s.announced.Load()} }
		s.elapse(3 * time.Second)
		s.marks.Sample()
		want(t, "with a message", mark(), "[1 false 0]")
		s.publish("a")
		s.purgeAll()
		s.marks.Sample()
		want(t, "just emptied", mark(), "[2 false 0]")
		s.publish("a")
		s.purgeAll()
		s.marks.Sample()
		s.elapse(3 * time.Second)
		s.marks.Sample()
		want(t, "empty for a while", mark(), "[3 true 0]")
		s.publish("a")
		want(t, "when the next message is acknowledged", mark(), "[4 false 1]")
		s.purgeAll()
		s.reboot()
		want(t, "closed while empty", mark(), "[4 true 1]")
		must(t, s.stream.Delete(t.Context()))
		want(t, "marks after the deletion", len(s.marks.All()), 0)

		s.create("V", engine.Settings{Store: "volatile"})
		s.publish("a")
		s.marks.Sample()
		want(t, "marks of a volatile stream", len(s.marks.All()), 0)
	})
}

// loseStream empties a store under its stream, as a memory store in a plugin does when it restarts.
func (s *server) loseStream(store string) {
	var ops []storage.Op
	must(s, storage.EachLog(s.Context(), s.reader(store), func(l *storage.LogInfo) error {
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: l.ID})
		return nil
	}))
	must(s, storage.EachDocument(s.Context(), s.reader(store), func(d *storage.Document) error {
		ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: d.Key}})
		return nil
	}))
	s.write(store, ops...)
}

func TestStreamThatItsStoreHasLostIsRecreatedWithItsConsumers(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		store, message string
		notice         func(*server)
	}{
		"write": {"main", "no longer has the stream", func(s *server) { s.try("c", nil) }},
		"read":  {"volatile", "restarted empty", func(s *server) { _, _, _ = get(s, s.stream, engine.Lookup{Seq: 1}) }},
		"probe": {"main", "no longer has the stream", func(s *server) {
			s.marks.Probe("other")
			synctest.Wait()
			want(s, "events after the probe of another store", len(s.frontend.events), 0)
			s.marks.Probe("main")
		}},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{Store: test.store, MaxMessages: 50}, "a", "b")
			s.expect(s.consumer("c", engine.ConsumerSettings{}), 1, 1)
			must(t, s.stream.Barrier(t.Context()))
			s.elapse(time.Second)
			s.loseStream(test.store)
			test.notice(s)
			s.event(engine.Stopped, nil, 0)
			s.event(engine.Resumed, nil, 0)
			want(t, "errors", s.log.count(test.message), 1)
			want(t, "next sequence", s.try("d", nil).Seq, 3)
			s.reboot()
			want(t, "limit", s.stream.Settings().MaxMessages, 50)
			c := s.stream.Consumer("c")
			s.expect(c, 9, 3)
			want(t, "delivered", c.State().Delivered, "{2 3}")
		})
	}
}

func TestReplicaThatItsStoreHasLostAsksItsGroupForAProbe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		m := members[1]
		m.write("main", storage.Op{Kind: storage.Drop, Log: g.id.Log(layout.Messages)})
		_, _, err := get(t, m.stream, engine.Lookup{Seq: 2})
		wantError(t, err, engine.ErrUnavailable)
		synctest.Wait()
		want(t, "probes", m.probes.Load(), 1)
		wantError(t, m.r().Reload(t.Context()), engine.ErrIncomplete)
		_, _, err = get(t, m.stream, engine.Lookup{Seq: 2})
		wantError(t, err, engine.ErrIncomplete)
		must(t, m.catchUp(&copySource{from: members[0]}))
		g.wantEqual()
	})
}
