package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// batchOf makes a batch from a text such as "a#1+ b". Each word is a subject, with an ID after "#". A "+" at its end
// says that the next message is another part of the same one.
func batchOf(text string, changes ...func([]engine.Message)) *engine.Batch {
	b := new(engine.Batch)
	for word := range strings.FieldsSeq(text) {
		word, continued := strings.CutSuffix(word, "+")
		subject, id, _ := strings.Cut(word, "#")
		m := b.Add([]byte(subject), nil, nil, nil)
		m.ID, m.Continued = b.Keep([]byte(id)), continued
	}
	for _, change := range changes {
		change(b.Messages)
	}
	return b
}

func whole(b *engine.Batch) *engine.Batch {
	b.Whole = true
	return b
}

// outcomes appends a batch, and returns the sequence or the error of each message. A "d" after a sequence stands for a
// duplicate, and an "r" for a receipt.
func (h *fixture) outcomes(b *engine.Batch) string {
	var texts []string
	for _, m := range h.appendAll(b) {
		text := fmt.Sprint(m.Outcome.Seq)
		if m.Outcome.Duplicate {
			text += "d"
		}
		if m.Outcome.Receipt {
			text += "r"
		}
		if m.Outcome.Err != nil {
			text = m.Outcome.Err.Error()
		}
		texts = append(texts, strings.Replace(text, engine.ErrChain.Error(), "chain", 1))
	}
	return strings.Join(texts, ", ")
}

func expectAt(i int, e engine.Expect) func([]engine.Message) {
	return func(all []engine.Message) { all[i].Expect = e }
}

func refuseAt(i int, stage engine.Stage, text string) func([]engine.Message) {
	return func(all []engine.Message) { all[i].Refusals[stage] = errors.New(text) }
}

func withReceipt(all []engine.Message) { all[0].Receipt = []byte("receipt") }

func lastIs(seq uint64) engine.Expect { return engine.Expect{Which: engine.ExpectLast, Last: seq} }

func lastIDIs(id string) engine.Expect {
	return engine.Expect{Which: engine.ExpectLastID, LastID: []byte(id)}
}

func TestRelatedMessagesAreStoredTogetherOrNotAtAll(t *testing.T) {
	t.Parallel()
	const full = "maximum messages exceeded"
	chained := func(all []engine.Message) {
		chain := new(engine.Chain)
		for i := range all {
			all[i].Chain = chain
		}
	}
	copiedFrom := func(i int, seq uint64) func([]engine.Message) {
		return func(all []engine.Message) { all[i].Bookmark = &engine.SourceOffset{Name: "source", Seq: seq} }
	}
	for name, test := range map[string]struct { // the stream has the message "old" with the ID 0, and room for 4 more
		batch            *engine.Batch
		outcomes, stored string
	}{
		"parts":                  {batchOf("a#1+ b#1+ c d#1"), "2, 3, 4, 2d", "2:a 3:b 4:c"},
		"unfinished parts":       {batchOf("a+ b+"), "2, 3", "2:a 3:b"},
		"too many parts":         {batchOf("a+ b+ c+ d+ e f"), strings.Repeat(full+", ", 5) + "2", "2:f"},
		"retried parts":          {batchOf("a#0+ b"), "1d, 1d", ""},
		"partly known parts":     {batchOf("a#0+ b#1+ c"), "3, 2, 3", "2:b 3:c"},
		"parts with a receipt":   {batchOf("a+ b", withReceipt), "3r, 4r", "2:receipt 3:a 4:b"},
		"message with a receipt": {batchOf("a", withReceipt), "3r", "2:receipt 3:a"},
		"no room for a receipt": {
			batchOf("a b c d", func(all []engine.Message) { withReceipt(all[3:]) }), "2, 3, 4, " + full, "2:a 3:b 4:c",
		},
		"retries with a receipt": {
			batchOf("a b c+ d", withReceipt, func(all []engine.Message) { withReceipt(all[1:]); withReceipt(all[2:]) }),
			"3r, 3dr, 3dr, 3dr", "2:receipt 3:a",
		},
		"parts expect the stream before them": {
			batchOf("a#1+ b c", expectAt(0, lastIDIs("0")), expectAt(1, lastIs(1)), expectAt(2, lastIDIs("1"))),
			"2, 3, 4", "2:a 3:b 4:c",
		},
		"a part expects another sequence": {
			batchOf("a+ b", expectAt(1, lastIs(2))), "wrong last sequence: 1, wrong last sequence: 1", "",
		},
		"a part expects another ID": {
			batchOf("a+ b", expectAt(1, lastIDIs("9"))), "wrong last msg ID: 0, wrong last msg ID: 0", "",
		},
		"refusal on arrival comes first": {
			batchOf("a+ b", expectAt(0, lastIs(9)), refuseAt(1, engine.OnArrival, "no")), "no, no", "",
		},
		"refusal comes before deduplication": {batchOf("a#0+ b", refuseAt(0, engine.AfterSequences, "no")), "no, no",
			""},
		"late refusal of a part": {batchOf("a+ b", refuseAt(1, engine.AfterInterest, "no")), "no, no", ""},
		"parts that were copied before": {
			batchOf("a+ b c+ d e", chained, copiedFrom(1, 5), copiedFrom(3, 5), copiedFrom(4, 6)),
			"2, 3, sequence is not above the last, sequence is not above the last, 4", "2:a 3:b 4:e",
		},
		"broken chain": {
			batchOf("a b c+ d", chained, refuseAt(1, engine.OnArrival, "no")), "2, no, chain, chain", "2:a",
		},
		"atomic batch":            {whole(batchOf("a#1 b#2", expectAt(0, lastIs(1)))), "2, 3", "2:a 3:b"},
		"atomic batch with parts": {whole(batchOf("a#1+ b#1 c#2")), "2, 3, 4", "2:a 3:b 4:c"},
		"atomic batch expects another sequence": {
			whole(batchOf("a b", expectAt(1, lastIs(1)))), "chain, wrong last sequence: 2", "",
		},
		"atomic batch with a known ID":    {whole(batchOf("a#0 b")), "chain, duplicate message ID", ""},
		"atomic batch with a repeated ID": {whole(batchOf("a#1 b#1")), "chain, duplicate message ID", ""},
		"atomic batch with a refusal": {whole(batchOf("a#0 b", refuseAt(0, engine.OnArrival, "no"))), "chain, no",
			""},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{Duplicates: time.Minute, MaxMessages: 5, DiscardNew: true})
			s.outcomes(batchOf("old#0"))
			want(t, "outcomes", s.outcomes(test.batch), test.outcomes)
			s.reboot()
			want(t, "messages", messagesOf(t, s.stream), strings.TrimSpace("1:old "+test.stored))
		})
	}
}

func TestIDsOfRelatedMessagesExpireLikeOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Duplicates: time.Second})
		want(t, "parts", s.outcomes(batchOf("a#1+ b#2 c#2")), "1, 2, 2d")
		s.clock.Advance(2 * time.Second)
		want(t, "atomic batch", s.outcomes(whole(batchOf("a#1 b#2"))), "3, 4")
		s.clock.Advance(2 * time.Second)
		want(t, "parts again", s.outcomes(batchOf("a#1+ b#2")), "5, 6")
	})
}

func TestNothingIsAppendedToASealedOrFullStream(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		prepare func(*server)
		want    error
	}{
		"sealed":    {func(s *server) { s.stream.Seal() }, engine.ErrSealed},
		"full disk": {func(s *server) { s.disks.crowded.Store(true) }, storage.ErrFull},
		"no sequence left": {
			func(s *server) { must(s, s.stream.Skip(s.Context(), storage.MaxSequence-1<<32)) }, engine.ErrOutOfRange,
		},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{})
			test.prepare(s)
			for _, b := range []*engine.Batch{batchOf("a"), batchOf("a+ b"), whole(batchOf("a b"))} {
				messages := s.appendAll(b)
				wantError(t, messages[len(messages)-1].Outcome.Err, test.want)
			}
			want(t, "messages", s.stream.State().Messages, 0)
		})
	}
}

func TestInterestStreamKeepsAReceiptOnlyIfItKeepsBoth(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Retention: engine.Interest})
		s.consumer("messages", engine.ConsumerSettings{Filters: []string{"a"}})
		want(t, "unwanted receipt", s.outcomes(batchOf("a", withReceipt)), "1")
		s.consumer("receipts", engine.ConsumerSettings{Filters: []string{"receipt"}})
		want(t, "unwanted message", s.outcomes(batchOf("b", withReceipt)), "2")
		want(t, "both", s.outcomes(batchOf("a", withReceipt)), "4r")
		want(t, "atomic batch", s.outcomes(whole(batchOf("b a"))), "5, 6")
		want(t, "messages", messagesOf(t, s.stream), "1:a 3:receipt 4:a 6:a")
		for subject, wanted := range map[string]bool{"a": true, "b": false} {
			got, err := s.stream.Preview(&engine.Message{Subject: []byte(subject)})
			want(t, "preview of "+subject, []any{got, err}, []any{wanted, nil})
		}
		s.outcomes(batchOf("b", func(all []engine.Message) { all[0].Replaces = []byte("receipt") }))
		want(t, "messages after an unwanted one has replaced some", messagesOf(t, s.stream), "1:a 4:a 6:a")
	})
}

// recordingDeriver writes the sequences that it is given into each message.
type recordingDeriver struct{ forgotten []string }

func (d *recordingDeriver) Derive(m *engine.Message, last, seq uint64) error {
	if string(m.Subject) == "bad" {
		return errInjected
	}
	m.Header, m.Body = []byte("derived"), fmt.Append(nil, last, ">", seq)
	return nil
}

func (d *recordingDeriver) Forget(subject []byte) { d.forgotten = append(d.forgotten, string(subject)) }

func TestDerivedMessageFollowsItsPredecessor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, d := serverWith(t, engine.Settings{MaxMessages: 7, DiscardNew: true}, "a"), new(recordingDeriver)
		derived := func(all []engine.Message) {
			for i := range all {
				all[i].Deriver = d
			}
		}
		var bodies []string
		for _, b := range []*engine.Batch{batchOf("a", derived), whole(batchOf("b a a", derived)),
			batchOf("b+ b", derived)} {
			for _, m := range s.appendAll(b) {
				bodies = append(bodies, string(m.Header[:1])+string(m.Body))
			}
		}
		want(t, "bodies", bodies, "[d1>2 d0>3 d2>4 d4>5 d3>6 d6>7]")
		want(t, "forgotten", d.forgotten, "[]")
		want(t, "failure", s.outcomes(batchOf("bad", derived)), errInjected)
		s.outcomes(batchOf("a", derived))
		s.outcomes(whole(batchOf("b c", derived)))
		want(t, "forgotten after rejections", d.forgotten, "[a b c]")
	})
}

func TestMessageRemovesThoseThatItReplacesOrSupersedes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b", "a", "c")
		s.try("d", func(m *engine.Message) { m.Replaces, m.Supersedes = []byte("a"), 4 })
		s.try("e", func(m *engine.Message) { m.Supersedes = 4 })
		s.try("f", func(m *engine.Message) { m.Supersedes = 7 })
		s.reboot()
		want(t, "messages", messagesOf(t, s.stream), "2:b 5:d 6:e 7:f")
	})
}
