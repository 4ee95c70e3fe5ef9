package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// naive is a stream as one would write it down without a thought for speed.
type naive struct {
	set      engine.Settings
	messages []storage.Record
	last     uint64
	ids      map[string]uint64
	lastID   string
}

func (p *naive) bytes(r *storage.Record) int64 {
	size := int64(r.Size() + p.set.Overhead)
	if len(r.Header) > 0 {
		size += int64(p.set.HeaderOverhead)
	}
	return size
}

func (p *naive) state() engine.State {
	s := engine.State{Messages: uint64(len(p.messages)), First: p.last + 1, Last: p.last}
	subjects := make(map[string]bool)
	for i := range p.messages {
		s.Bytes += uint64(p.bytes(&p.messages[i]))
		subjects[string(p.messages[i].Subject)] = true
	}
	if len(p.messages) > 0 {
		s.First = p.messages[0].Seq
	}
	s.Subjects = uint64(len(subjects))
	return s
}

// remove removes the oldest messages that are so, leaving some of the newest of them.
func (p *naive) remove(is func(*storage.Record) bool, leave int) (removed int) {
	matching := 0
	for i := range p.messages {
		if is(&p.messages[i]) {
			matching++
		}
	}
	p.messages = slices.DeleteFunc(p.messages, func(r storage.Record) bool {
		if removed >= matching-leave || !is(&r) {
			return false
		}
		removed++
		return true
	})
	return removed
}

func all(*storage.Record) bool { return true }

func matching(pattern string) func(*storage.Record) bool {
	return func(r *storage.Record) bool { return subject.Matches(pattern, r.Subject) }
}

// limit applies the limits.
func (p *naive) limit() {
	if p.set.MaxPerSubject > 0 {
		names := make(map[string]bool)
		for i := range p.messages {
			names[string(p.messages[i].Subject)] = true
		}
		for name := range names {
			p.remove(matching(name), int(p.set.MaxPerSubject))
		}
	}
	if p.set.DiscardNew {
		return
	}
	if p.set.MaxMessages > 0 {
		p.remove(all, int(p.set.MaxMessages))
	}
	for p.set.MaxBytes > 0 && p.state().Bytes > uint64(p.set.MaxBytes) {
		p.messages = p.messages[1:]
	}
}

// full tells what speaks against a message if new ones are discarded.
func (p *naive) full(r *storage.Record, rollup engine.Rollup) error {
	var same []storage.Record
	for _, other := range p.messages {
		if string(other.Subject) == string(r.Subject) {
			same = append(same, other)
		}
	}
	state := p.state()
	replaces := p.set.MaxPerSubject > 0 && len(same) >= int(p.set.MaxPerSubject)
	switch {
	case replaces && p.set.DiscardNewPerSubject && rollup == engine.RollupNone:
		return engine.ErrMaxPerSubject
	case !p.set.DiscardNew:
		return nil
	case p.set.MaxMessages > 0 && state.Messages >= uint64(p.set.MaxMessages) && !replaces:
		return engine.ErrMaxMessages
	case p.set.MaxBytes > 0 && int64(state.Bytes)+p.bytes(r) >= p.set.MaxBytes && (!replaces || p.bytes(&same[0]) < p.bytes(r)):
		return engine.ErrMaxBytes
	}
	return nil
}

func (p *naive) append(m *engine.Message) engine.Outcome {
	last := uint64(0)
	for i := range p.messages {
		if string(p.messages[i].Subject) == string(m.Subject) {
			last = p.messages[i].Seq
		}
	}
	if m.Expect.Which&engine.ExpectLastOfSubject != 0 && m.Expect.LastOfSubject != last {
		return engine.Outcome{Err: &engine.LastSequenceError{Last: last}}
	}
	if m.Expect.Which&engine.ExpectLast != 0 && m.Expect.Last != p.last {
		return engine.Outcome{Err: &engine.LastSequenceError{Last: p.last}}
	}
	if seq := p.ids[string(m.ID)]; seq != 0 {
		return engine.Outcome{Seq: seq, Duplicate: true}
	}
	if m.Expect.Which&engine.ExpectLastID != 0 && string(m.Expect.LastID) != p.lastID {
		return engine.Outcome{Err: &engine.LastIDError{Last: p.lastID}}
	}
	if m.Seq != 0 && m.Seq <= p.last {
		return engine.Outcome{Err: engine.ErrSequence}
	}
	r := storage.Record{Seq: max(p.last+1, m.Seq), Subject: m.Subject, Header: m.Header, Payload: m.Body}
	if err := p.full(&r, m.Rollup); err != nil {
		return engine.Outcome{Err: err}
	}
	p.last, p.lastID = r.Seq, string(m.ID)
	if len(m.ID) > 0 {
		p.ids[string(m.ID)] = r.Seq
	}
	switch m.Rollup {
	case engine.RollupOfSubject:
		p.remove(matching(string(m.Subject)), 0)
	case engine.RollupOfAll:
		p.messages = nil
	}
	p.messages = append(p.messages, r)
	p.limit()
	return engine.Outcome{Seq: r.Seq, Previous: last}
}

func (p *naive) purge(q engine.Purge) uint64 {
	is := all
	if q.Filter != "" {
		is = matching(q.Filter)
	}
	removed := p.remove(func(r *storage.Record) bool { return is(r) && (q.Before == 0 || r.Seq < q.Before) }, int(q.Keep))
	if (q.Filter == "" || q.Filter == ">") && q.Before > p.last {
		p.last = q.Before - 1
	}
	return uint64(removed)
}

var (
	modelSubjects = rapid.SampledFrom([]string{"a", "a.b", "a.c", "b.c", "d"})
	modelFilters  = rapid.SampledFrom([]string{"", "a", "*.c", "a.>", ">", "x"})
	small         = rapid.SampledFrom([]int64{0, 0, 1, 2, 5, 20})
)

func drawSettings(t *rapid.T) engine.Settings {
	return engine.Settings{
		Store: "main", Overhead: 30, HeaderOverhead: 4, Duplicates: 1 << 50,
		MaxMessages: small.Draw(t, "messages"), MaxBytes: small.Draw(t, "bytes") * 100, MaxPerSubject: small.Draw(t, "per subject"),
		DiscardNew: rapid.Bool().Draw(t, "discard new"), DiscardNewPerSubject: rapid.Bool().Draw(t, "per subject too"),
	}
}

func drawMessage(t *rapid.T, last uint64) engine.Message {
	text := rapid.SliceOfN(rapid.Byte(), 0, 40)
	m := engine.Message{Subject: []byte(modelSubjects.Draw(t, "subject")), Header: text.Draw(t, "header"), Body: text.Draw(t, "body")}
	near := rapid.Uint64Range(last-min(last, 3), last)
	switch rapid.IntRange(0, 9).Draw(t, "kind") {
	case 0:
		m.Rollup = engine.RollupOfSubject
	case 1:
		m.Rollup = engine.RollupOfAll
	case 2:
		m.Expect = engine.Expect{Which: engine.ExpectLast, Last: near.Draw(t, "last")}
	case 3:
		m.Expect = engine.Expect{Which: engine.ExpectLastOfSubject, LastOfSubject: near.Draw(t, "last")}
	case 4, 5:
		m.ID = []byte(rapid.StringMatching("[a-f]{1,2}").Draw(t, "id"))
	case 6:
		m.Expect = engine.Expect{Which: engine.ExpectLastID, LastID: []byte(rapid.StringMatching("[a-f]?").Draw(t, "last id"))}
	case 7:
		m.Seq = last + rapid.Uint64Range(1, 5000).Draw(t, "ahead")
	}
	return m
}

// Whatever is done to a stream, it holds what a naive list of messages would, and is the same after a restart.
func TestModel(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	outer := t
	proptest.Check(t, func(t *rapid.T) {
		stores := storeSet{"main": openStore(outer, "memory", "")}
		e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
		if err != nil {
			t.Fatal(err)
		}
		f := newFrontend()
		p := &naive{set: drawSettings(t), ids: make(map[string]uint64)}
		s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, p.set, nil, f)
		if err != nil {
			t.Fatal(err)
		}
		reopen := func(t *rapid.T) {
			if e, err = engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed()); err != nil {
				t.Fatal(err)
			}
			s = e.Recovered()[0]
			s.Adopt(f)
		}
		t.Repeat(map[string]func(*rapid.T){
			"publish": func(t *rapid.T) {
				b := new(engine.Batch)
				for range rapid.IntRange(1, 4).Draw(t, "messages") {
					b.Messages = append(b.Messages, drawMessage(t, p.last))
				}
				s.Append(b)
				<-f.settled
				for i := range b.Messages {
					m := &b.Messages[i]
					want := p.append(m)
					m.Outcome.Time = 0
					if fmt.Sprint(m.Outcome) != fmt.Sprint(want) {
						t.Fatalf("%q: %+v, want %+v", m.Subject, m.Outcome, want)
					}
				}
			},
			"remove": func(t *rapid.T) {
				seq := p.last - min(p.last, rapid.Uint64Range(0, 20).Draw(t, "back"))
				want := p.remove(func(r *storage.Record) bool { return r.Seq == seq }, 0)
				if err := s.Remove(ctx, seq, rapid.Bool().Draw(t, "erase")); (err == nil) != (want == 1) {
					t.Fatalf("removing %d of %d: %v", seq, want, err)
				}
			},
			"purge": func(t *rapid.T) {
				q := engine.Purge{Filter: modelFilters.Draw(t, "filter")}
				switch rapid.IntRange(0, 2).Draw(t, "kind") {
				case 0:
					q.Before = p.last - min(p.last, 5) + rapid.Uint64Range(0, 20).Draw(t, "before")
				case 1:
					q.Keep = rapid.Uint64Range(0, 5).Draw(t, "keep")
				}
				got, err := s.Purge(ctx, q)
				if want := p.purge(q); got != want || err != nil {
					t.Fatalf("%+v purged %d, %v, want %d", q, got, err, want)
				}
			},
			"update": func(t *rapid.T) {
				p.set = drawSettings(t)
				p.limit()
				if err := s.Update(ctx, p.set, nil); err != nil {
					t.Fatal(err)
				}
			},
			"restart": func(t *rapid.T) {
				lived := s.Digest()
				if err := enginetest.Close(outer, e, stores); err != nil {
					t.Fatal(err)
				}
				reopen(t)
				if rebuilt := s.Digest(); rebuilt != lived {
					t.Fatal("what was rebuilt is not what was lived through")
				}
			},
			"": func(t *rapid.T) { compare(t, s, p) },
		})
		if err := enginetest.Close(outer, e, stores); err != nil {
			t.Fatal(err)
		}
		reopen(t)
		if err := errors.Join(s.Delete(ctx), e.Close(ctx), stores.Close()); err != nil {
			t.Fatal(err)
		}
	})
}

func compare(t *rapid.T, s *engine.Stream, p *naive) {
	state := s.State()
	state.LastTime = 0
	if want := p.state(); state != want {
		t.Fatalf("%+v, want %+v", state, want)
	}
	var page storage.Frame
	for next := uint64(0); ; {
		_, err := s.Get(context.Background(), &engine.Lookup{Select: engine.From, Seq: next, Messages: 100}, &page)
		if errors.Is(err, engine.ErrNotFound) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Records {
			at, found := slices.BinarySearchFunc(p.messages, r.Seq, func(r storage.Record, seq uint64) int { return int(r.Seq) - int(seq) })
			if !found || r.Seq < next {
				t.Fatalf("%d should not be there", r.Seq)
			}
			if w := &p.messages[at]; string(w.Subject) != string(r.Subject) || string(w.Header) != string(r.Header) || string(w.Payload) != string(r.Payload) {
				t.Fatalf("%+v, want %+v", r, *w)
			}
			next = r.Seq + 1
		}
	}
}
