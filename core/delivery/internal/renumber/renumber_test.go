package renumber_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/delivery/internal/renumber"
)

type subscription struct{ closed bool }

func (s *subscription) Closed() bool { return s.closed }

func ack(t *testing.T, consumer string, sequence int64) *renumber.Ack {
	t.Helper()
	a, ok := renumber.CutAck(fmt.Appendf(nil, "$JS.ACK.S.%s.1.70.%d.123.0", consumer, sequence))
	if !ok {
		t.Fatal("the ack subject is refused")
	}
	return &a
}

func heartbeat(last int64) []byte {
	return fmt.Appendf(nil, "NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: %d\r\n\r\n", last)
}

func TestDropsAndSplitsLeaveNoGap(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	var table renumber.Table
	sub := new(subscription)
	for _, consumer := range []string{"C", "C", "D"} { // it is reset, and then replaced
		next := int64(1)
		for sequence := int64(1); sequence <= 200; sequence++ {
			messages := random.IntN(4)
			if first, _ := table.Advance(sub, ack(t, consumer, sequence), messages); first != next {
				t.Fatalf("delivery %d of %s has the sequence %d, want %d", sequence, consumer, first, next)
			}
			next += int64(messages)
			block := table.Heartbeat(sub, heartbeat(sequence))
			if block == nil {
				block = heartbeat(sequence)
			}
			if !bytes.Equal(block, heartbeat(next-1)) {
				t.Fatalf("the heartbeat before %d is %q", next, block)
			}
		}
	}
}

func TestClosedSubscriptionsAreForgotten(t *testing.T) {
	t.Parallel()
	var table renumber.Table
	open, closed := new(subscription), &subscription{closed: true}
	for _, sub := range []*subscription{open, closed} {
		if _, started := table.Advance(sub, ack(t, "C", 1), 0); !started {
			t.Error("the first drop starts no renumbering")
		}
	}
	for range 100 {
		table.Advance(&subscription{closed: true}, ack(t, "C", 1), 0)
	}
	if !table.Has(open) || table.Has(closed) {
		t.Errorf("it has the open one: %v, and the closed one: %v", table.Has(open), table.Has(closed))
	}
}

// checkAck expects that another sequence changes only that token.
func checkAck(t *testing.T, reply string) {
	a, ok := renumber.CutAck([]byte(reply))
	if !ok {
		return
	}
	want := strings.Split(reply, ".")
	want[len(want)-3] = "42"
	if got := a.WithSequence(42); string(got) != strings.Join(want, ".") {
		t.Errorf("%q became %q", reply, got)
	}
}

func TestAckSubjectKeepsItsOtherTokens(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	for range 2000 {
		reply := make([]byte, random.IntN(20))
		for i := range reply {
			reply[i] = "..17x"[random.IntN(5)]
		}
		checkAck(t, string(reply))
	}
}

func FuzzAck(f *testing.F) {
	f.Add("$JS.ACK.S.C.1.2.3.4.5")
	f.Fuzz(checkAck)
}
