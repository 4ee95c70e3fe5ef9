package engine_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

func TestImportedStreamIsMadeEqualToItsOrigin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		settings := engine.Settings{Importing: true, MaxAge: time.Second, Retention: engine.Interest}
		s := serverWith(t, settings, "a", "b", "a", "b", "a", "b", "a")
		want(t, "newest two", s.stream.LastMatching([]string{"a"}, 1, 6, 2), "[3 5]")
		want(t, "newest from 3", s.stream.LastMatching([]string{"a"}, 3, 99, 9), "[3 5 7]")
		want(t, "newest of all", s.stream.LastMatching(nil, 0, 2, 9), "[1 2]")
		want(t, "newest of none", s.stream.LastMatching([]string{"c"}, 0, 9, 9), "[]")
		must(t, s.stream.RemoveRange(3, 4))
		must(t, s.stream.RemoveRange(0, 1))
		must(t, s.stream.RemoveRange(7, 99))
		s.elapse(5 * time.Second)
		want(t, "stored", s.stored("main", s.stream.ID()), "2:b 5:a 6:b")
		at := s.clock.Now().UnixNano()
		want(t, "advance from another end", s.stream.Advance(6, 9, at), "wrong last sequence: 7")
		wantError(t, s.stream.Advance(7, 7, at), engine.ErrSequence)
		wantError(t, s.stream.Advance(7, 1<<63-1, at), engine.ErrOutOfRange)
		must(t, s.stream.Advance(7, 9, at))
		s.elapse(0)
		want(t, "end", []any{s.stream.State().Last, s.stream.State().LastTime}, []any{9, at})

		s.reboot()
		want(t, "messages", messagesOf(t, s.stream), "2:b 5:a 6:b")
		settings.Importing = false
		must(t, s.stream.Update(t.Context(), settings, nil))
		want(t, "messages after the import", messagesOf(t, s.stream), "")
		settings.Importing = true
		must(t, s.stream.Update(t.Context(), settings, nil))
		want(t, "imports again", s.stream.Settings().Importing, false)
	})
}

func TestHeadersOfCopiedMessagesTakeEffectAfterAnUpdate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		s := serverWith(t, engine.Settings{})
		add := func(headers ...string) {
			for _, header := range headers {
				s.try("a", func(m *engine.Message) { m.Header = []byte(header) })
			}
		}
		idOf := func(header []byte) []byte { return header }
		ttlOf := func(header []byte) time.Duration {
			ttl, _ := time.ParseDuration(string(header))
			return ttl
		}
		add("old")
		s.elapse(10 * time.Second)
		add("lost", "", "3s", "twice", "twice", "6s")
		s.damage(layout.Messages, corrupt, 2)
		must(t, s.stream.RecallIDs(ctx, idOf)) // without a window
		must(t, s.stream.Update(ctx, engine.Settings{Duplicates: 8 * time.Second, Expiring: true}, nil))
		must(t, s.stream.RecallIDs(ctx, idOf))
		must(t, s.stream.RecallTTLs(ctx, ttlOf))
		want(t, "outcomes", s.outcomes(batchOf("b#twice b#6s b#old")), "5d, 7d, 8")
		s.elapse(4 * time.Second)
		id := s.stream.ID()
		want(t, "messages", s.stored("main", id), "1:a 2:a 3:a 5:a 6:a 7:a 8:b")
		s.reboot()
		want(t, "outcome after a restart", s.outcomes(batchOf("b#3s")), "4d")
		s.elapse(3 * time.Second)
		want(t, "messages after a restart", s.stored("main", id), "1:a 2:a 3:a 5:a 6:a 8:b")

		s.disks.down.Store(true)
		wantError(t, s.stream.RecallIDs(ctx, idOf), engine.ErrUnavailable)
		wantError(t, s.stream.RecallTTLs(ctx, ttlOf), engine.ErrUnavailable)
		s.disks.down.Store(false)
		s.stream.Seal()
		wantError(t, s.stream.RecallTTLs(ctx, ttlOf), engine.ErrSealed)
	})
}

func TestSourceOffsetsAreReplacedAndPruned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{})
		kept := engine.SourceOffset{Name: "kept", Identity: "first", Seq: 5, Time: 100}
		must(t, s.stream.SetSourceOffsets(t.Context(), []engine.SourceOffset{kept, {Name: "pruned", Seq: 7}}))
		s.stream.KeepSourceOffsets([]string{"kept"})
		s.reboot()
		for name, offset := range map[string]engine.SourceOffset{"kept": kept, "pruned": {}} {
			got, err := s.stream.SourceOffset(t.Context(), name)
			want(t, name, []any{got, err}, []any{offset, nil})
		}
		for _, test := range []struct {
			offset engine.SourceOffset
			want   error
		}{
			{kept, engine.ErrSequence},
			{engine.SourceOffset{Name: "kept", Identity: "first", Seq: 2, Time: 101},
				nil}, // the upstream has gone back
			{engine.SourceOffset{Name: "kept", Identity: "second", Seq: 1}, nil},
			{engine.SourceOffset{Name: "kept", Identity: "second", Seq: 1, Time: 200}, engine.ErrSequence},
		} {
			wantError(t, s.try("a", func(m *engine.Message) { m.Bookmark = &test.offset }).Err, test.want)
		}
	})
}
