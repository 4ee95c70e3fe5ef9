package leaf

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

func TestAckSubjectsOfEveryFormAreRead(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(6, 0))
	for range 200 {
		time := random.Uint64() >> random.IntN(10)
		name := fmt.Sprint(ackPrefix, []string{"", "hub.hash."}[random.IntN(2)], "S.C.1.2.3.",
			strings.Repeat("0", random.IntN(30)), time, ".0", []string{"", ".withheld"}[random.IntN(2)])
		if ack, ok := parseAck(name); !ok || ack != (ackSubject{"S", "C", time >= 1e18}) {
			t.Fatalf("%s is read as %+v, %v", name, ack, ok)
		}
	}
}

func TestServerOfAClusterTakesAcksForDeliveriesOfOtherServers(t *testing.T) {
	t.Parallel()
	sends, err := newFilter(auth.Subjects{Allow: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	g := &gate{userSends: sends}
	if !g.mayAcknowledge("$JS.ACK.S.C.1.1.1.1700000000000000000.0") || g.mayAcknowledge("$JS.ACK.S.C.1.1.1.1.0") {
		t.Error("it does not go by the time alone")
	}
}

func FuzzParseAck(f *testing.F) {
	f.Add("$JS.ACK.S.C.1.1.1.1700000000000000000.0")
	f.Fuzz(func(t *testing.T, name string) {
		if ack, ok := parseAck(name); ok && !strings.Contains(name, "."+ack.stream+"."+ack.consumer+".") {
			t.Errorf("%q is read as %+v", name, ack)
		}
	})
}
