//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAckAllAfterARestartSparesOnlyWhatATransformMaySelect(t *testing.T) {
	for masked, pending := range map[string]int{"orders.eu": 1, "orders.us": 0, "other": 0} {
		t.Run(masked, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{
					Standalone: true, Config: fmt.Sprintf(`jetstream { store_dir: %q }
						transforms: [{ name: mask, driver: rule, on: deliver, subjects: %q
							config { rules: [{ payload: 'json.with({"card": "****"})' }] } }]`, t.TempDir(), masked),
				})
				ack := fetchAndPostponeFirst(t, s.Connect())
				s.Stop()
				s.Start()

				nc := s.Connect()
				_, err := nc.Request(ack, nil, testcluster.Patience)
				check(t, err)
				js, err := nc.JetStream()
				check(t, err)
				info, err := js.ConsumerInfo("ORDERS", "W")
				check(t, err)
				if info.NumAckPending != pending {
					t.Errorf("%d messages are pending, want %d", info.NumAckPending, pending)
				}
			})
		})
	}
}

// fetchAndPostponeFirst takes two messages on orders.eu, and returns the subject that acknowledges the second.
func fetchAndPostponeFirst(t *testing.T, nc *nats.Conn) string {
	js, err := nc.JetStream()
	check(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	check(t, err)
	for range 2 {
		_, err = js.Publish("orders.eu", []byte("{}"))
		check(t, err)
	}
	sub, err := js.PullSubscribe("orders.eu", "W", nats.AckAll())
	check(t, err)
	messages, err := sub.Fetch(2)
	check(t, err)
	_, err = nc.Request(messages[0].Reply, fmt.Appendf(nil, `-NAK {"delay": %d}`, time.Hour), testcluster.Patience)
	check(t, err)
	return messages[1].Reply
}
