//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestWaitingDeadLettersKeepTheirReasons(t *testing.T) {
	const letters = 60
	reason := func(seq string) string { return fmt.Sprintf("<declined> %c", seq[len(seq)-1]) }
	for name, size := range map[string]int{"restart": 1, "change of leader": 3} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startAlertSite(t, size, nil)
				s.app.create("S", size, "")
				s.app.publish("S", 1, letters)
				s.app.must("CONSUMER.CREATE.S.c", `{"stream_name": "S", "config": {"durable_name": "c",
					"ack_policy": "explicit", "metadata": {"trellis.dead_letter": "DEAD.x"}}}`, nil)
				for seq := 1; seq <= letters; seq++ {
					m, err := s.app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.c", nil, testcluster.Patience)
					check(t, err)
					_, err = s.app.nc.Request(m.Reply, []byte("+TERM "+reason(fmt.Sprint(seq))), testcluster.Patience)
					check(t, err)
				}
				if size == 1 {
					s.last.Kill()
					s.last.Start()
					s.app = connect(t, s.last, "app")
				} else {
					s.app.stepDown("S")
				}
				time.Sleep(time.Second)
				s.app.create("DEAD", 1, "")
				time.Sleep(time.Minute)
				s.app.awaitMessages("DEAD", letters)
				js, err := s.app.nc.JetStream()
				check(t, err)
				for seq := range uint64(letters) {
					m, err := js.GetMsg("DEAD", seq+1)
					check(t, err)
					got, want := m.Header.Get("Trellis-Reason"), reason(m.Header.Get("Trellis-Sequence"))
					if got != want {
						t.Fatalf("the reason is %q, want %q", got, want)
					}
				}
			})
		})
	}
}
