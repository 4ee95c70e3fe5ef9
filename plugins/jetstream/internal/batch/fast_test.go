package batch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// fastMessage is a message of a fast batch, what the stream does with it, and the responses that it must get.
type fastMessage struct {
	seq       uint64
	op        operation
	outcome   engine.Outcome
	responses string
}

func storedAt(seq uint64) engine.Outcome    { return engine.Outcome{Seq: seq} }
func duplicateOf(seq uint64) engine.Outcome { return engine.Outcome{Seq: seq, Duplicate: true} }

func TestResponsesOfAFastBatch(t *testing.T) {
	t.Parallel()
	rejected, none := engine.Outcome{Err: api.ErrStreamMismatch}, engine.Outcome{}
	start, second := fastMessage{1, opStart, storedAt(11), "ack 0"}, fastMessage{2, opAppend, storedAt(12), ""}
	both, ok, fail := []string{"ok", "fail"}, []string{"ok"}, []string{"fail"}
	for name, c := range map[string]struct {
		gapModes []string
		messages []fastMessage // with an ack after every third
	}{
		"one message": {both, []fastMessage{{1, opCommit, storedAt(11), "end 1 at 11"}}},
		"acks": {both, []fastMessage{
			start, second, {3, opAppend, storedAt(13), "ack 3"}, {4, opAppend, storedAt(14), ""},
			{5, opAppend, storedAt(15), ""}, {6, opCommit, storedAt(16), "end 6 at 16"},
		}},
		"end without a message": {both, []fastMessage{start, second, {3, opCommitEnd, none, "end 2 at 12"}}},
		"ping":                  {both, []fastMessage{start, second, {2, opPing, none, "ack 0"}}},
		"duplicate":             {both, []fastMessage{start, {2, opCommit, duplicateOf(5), "end 2 at 11"}}},
		"only duplicates": {both, []fastMessage{
			{1, opStart, duplicateOf(5), "ack 0"}, {2, opCommit, duplicateOf(6), "end 2 at 5"},
		}},
		"repeated message":    {both, []fastMessage{start, second, {2, opAppend, none, "gap 3 2, end 2 at 12"}}},
		"repeated start":      {both, []fastMessage{start, {1, opStart, none, "gap 2 1, end 1 at 11"}}},
		"rejected last":       {both, []fastMessage{start, {2, opCommit, rejected, "err 2, end 1 at 11"}}},
		"gap ends":            {fail, []fastMessage{start, {4, opAppend, none, "gap 2 4, end 1 at 11"}}},
		"gap at a ping ends":  {fail, []fastMessage{start, {4, opPing, none, "gap 2 5, end 1 at 11"}}},
		"rejection ends":      {fail, []fastMessage{start, {2, opAppend, rejected, "err 2, end 1 at 11"}}},
		"rejected first ends": {fail, []fastMessage{{1, opStart, rejected, "ack 0, error"}}},
		"rejected only one":   {fail, []fastMessage{{1, opCommit, rejected, "error"}}},
		"gap":                 {ok, []fastMessage{start, {4, opAppend, storedAt(12), "gap 2 4, ack 3"}}},
		"gap at a ping":       {ok, []fastMessage{start, {4, opPing, none, "gap 2 5, ack 3"}}},
		"gap at the end":      {ok, []fastMessage{start, {4, opCommitEnd, none, "gap 2 4, end 3 at 11"}}},
		"gap and rejection":   {ok, []fastMessage{start, {4, opCommit, rejected, "gap 2 4, err 4, end 3 at 11"}}},
		"rejected first":      {ok, []fastMessage{{1, opStart, rejected, "ack 0, err 1"}, second}},
		"rejection delays an ack": {ok, []fastMessage{
			start, second, {3, opAppend, rejected, "err 3"}, {4, opAppend, storedAt(13), "ack 3"},
		}},
	} {
		for _, mode := range c.gapModes {
			t.Run(name+", gap mode "+mode, func(t *testing.T) { checkResponses(t, mode, c.messages) })
		}
	}
}

func checkResponses(t *testing.T, gapMode string, messages []fastMessage) {
	now := clocktest.New()
	server := &env.Server{Clock: now, Wheel: clock.NewWheel(now)}
	defer server.Wheel.Close()
	set := NewFastSet(Options{
		Env: &env.Stream{Server: server}, Acks: wire.NewPubAcks("S", ""), Usage: new(Usage),
		Limits: func() Limits { return Limits{} },
	})
	for _, sent := range messages {
		m := &engine.Message{Reply: fmt.Appendf(nil, "inbox.id.3.%s.%d.%d.$FI", gapMode, sent.seq, sent.op)}
		set.Add(m, false)
		m.Outcome = sent.outcome
		m.Outcome.Err = cmp.Or(m.Refusals[engine.OnArrival], m.Outcome.Err)
		var out []broker.Outgoing
		set.Committed(m.Tag.(*Fast), m, &out)
		var got []string
		for _, response := range out {
			got = append(got, describeResponse(t, response.Body))
		}
		if strings.Join(got, ", ") != sent.responses {
			t.Fatalf("message %d got %q, want %q", sent.seq, got, sent.responses)
		}
		ends := strings.HasSuffix(sent.responses, "error") || strings.Contains(sent.responses, "end")
		if isOpen := set.Usage.fast.Load() == 1; isOpen == ends {
			t.Fatalf("after message %d the batch is open: %t", sent.seq, isOpen)
		}
	}
}

func describeResponse(t *testing.T, body []byte) string {
	var r struct {
		Type       string
		Seq, Count uint64
		Expected   uint64 `json:"last_seq"`
		Error      *api.Error
	}
	if err := json.Unmarshal(body, &r); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	switch {
	case r.Type == "gap":
		return fmt.Sprint("gap ", r.Expected, r.Seq)
	case r.Type != "":
		return fmt.Sprint(r.Type, " ", r.Seq)
	case r.Error != nil:
		return "error"
	}
	return fmt.Sprint("end ", r.Count, " at ", r.Seq)
}
