package bridge

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestSequencesAreReadFromJetStream(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		seq, at := rapid.Uint64Range(1, 1<<62).Draw(t, "seq"), rapid.Int64Min(0).Draw(t, "time")
		r, previous, ok := parseDirect(&natsconn.Message{Header: fmt.Appendf(nil,
			"NATS/1.0\r\nNats-Stream: UPSTREAM\r\nNats-Sequence: 1\r\n"+
				"Nats-Stream: S\r\nNats-Sequence: %d\r\nNats-Time-Stamp: %s\r\nNats-Last-Sequence: %d\r\n\r\n",
			seq, time.Unix(0, at).UTC().Format(time.RFC3339Nano), seq-1)}, "S")
		if !ok || r.Seq != seq || r.Time != at || previous != seq-1 {
			t.Fatalf("got %v after %d, %v", r, previous, ok)
		}
	})
}

func FuzzReplies(f *testing.F) {
	f.Add([]byte("NATS/1.0 204 EOB\r\n\r\n"), []byte(`{"stream":"S","seq":1}`))
	f.Fuzz(func(t *testing.T, header, data []byte) {
		m := &natsconn.Message{Header: header, Data: data}
		if outcome, ok := parseAck(m, "S"); ok && (outcome.Seq == 0) == (outcome.Err == nil) {
			t.Fatalf("outcome %v", outcome)
		}
		if r, _, _ := parseDirect(m, "S"); r.Seq >= 1<<63 {
			t.Fatal("sequence out of range")
		}
	})
}
