//go:build integration

package record

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/wire"
)

func TestOnlyWholeDocumentsAreKept(t *testing.T) {
	const typed, ack = `{"type":"io.nats.jetstream.x"}`, `{"stream":"S","seq":1}`
	inner := wire.Msg("a", "1", ack)
	input := "PING\r\n" + wire.Msg("a", "1", typed) + wire.Msg("a", "1", inner) + wire.HMsg("a 1", "NATS/1.0\r\nA: b\r\n\r\n", ack) + inner[:len(inner)-4]
	in := tap{to: new(recorder)}
	for _, b := range []byte(input) {
		in.rest = append(in.rest, b)
		in.operation()
	}
	if got := string(in.to.text); got != typed+"\n"+ack+"\n" {
		t.Errorf("kept %q", got)
	}
}
