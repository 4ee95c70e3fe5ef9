package jetstream

import (
	"math/big"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/plugins/engine"
)

// Between reading a counter and adding to it, others may fill the memory for counters.
func TestCounterThatWasReadStaysKnown(t *testing.T) {
	t.Parallel()
	js, _ := startStreamOf(t, `{"name":"S","allow_msg_counter":true}`)
	s, err := js.account("$G").stream("S")
	if err != nil {
		t.Fatal(err)
	}
	for i := range mostTotals + 1 {
		s.totals.keep([]byte(strconv.Itoa(i)), total{seq: 1, value: big.NewInt(5)})
	}
	m := &engine.Message{Subject: []byte(strconv.Itoa(mostTotals - 1)), Header: []byte(headerLine + "Nats-Incr: 1" + crlf + crlf)}
	if err := s.totals.Derive(m, 1, 2); err != nil || string(m.Body) != `{"val":"6"}` {
		t.Errorf("%s, %v", m.Body, err)
	}
}
