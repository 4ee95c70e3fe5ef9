//go:build integration

package mesh

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const measuredService = `accounts {
  SHOP { users: [{user: shop, password: p}], exports: [{service: price, latency: {sampling: 100, subject: took}}] }
  DESK { users: [{user: desk, password: p}], imports: [{service: {account: SHOP, subject: price}, share: true}] }
}
`

func TestServiceOnAnotherServerIsMeasured(t *testing.T) {
	vnet.Test(t, testServiceOnAnotherServerIsMeasured)
}

func testServiceOnAnotherServerIsMeasured(t *testing.T) {
	const work = 20 * time.Millisecond
	c := startServices(t, 2, measuredService)
	near, far := c.Servers[0], c.Servers[1]
	metrics := natsgo.Subscribe(t, near.Connect(as("shop")), "took")
	if _, err := far.Connect(as("shop"), nats.Name("pricer")).Subscribe("price", func(m *nats.Msg) {
		time.Sleep(work)
		m.Respond([]byte(m.Header.Get("Nats-Request-Info")))
	}); err != nil {
		t.Fatal(err)
	}
	near.AwaitInterest("SHOP", "price", 1)
	desk := near.Connect(as("desk"))
	poll.Until(t, func() error { // a report is lost until the system account's interest has crossed
		expectFields(t, decode[object](t, request(t, desk, "price", "")),
			map[string]string{"server": "n1", "cluster": "C1"})
		m, err := metrics.NextMsg(testcluster.Patience)
		if err != nil {
			t.Fatal(err)
		}
		metric := decode[struct {
			Status                 int
			Responder              struct{ Name, Server string }
			Service, System, Total time.Duration
		}](t, m.Data)
		if metric.Status != 200 || metric.Responder.Name != "pricer" || metric.Responder.Server != "n2" ||
			metric.Total < work || metric.System <= 0 || metric.Total < metric.Service+metric.System {
			return fmt.Errorf("metric %s", m.Data)
		}
		return nil
	})
}

func TestAccountStatisticsBreakOutRoutes(t *testing.T) {
	vnet.Test(t, testAccountStatisticsBreakOutRoutes)
}

func testAccountStatisticsBreakOutRoutes(t *testing.T) {
	c := startServices(t, 2, monitored+"no_system_account: true")
	from, to := c.Servers[0], c.Servers[1]
	sub, nc := natsgo.Subscribe(t, to.Connect(), "remote"), from.Connect()
	natsgo.Subscribe(t, nc, "local")
	from.AwaitInterest("$G", "remote", 1)
	natsgo.Publish(t, nc, "local", "x")
	natsgo.Publish(t, nc, "remote", "12345")
	natsgo.Expect(t, sub, "remote", "12345")
	type traffic struct {
		Msgs   int
		Routes struct{ Msgs, Bytes int }
	}
	for s, want := range map[*member]string{from: "[{{2 {1 5}} {2 {0 0}}}]", to: "[{{1 {0 0}} {1 {1 5}}}]"} {
		poll.Until(t, func() error {
			z := decode[struct {
				Accounts []struct{ Sent, Received traffic } `json:"account_statz"`
			}](t, get(t, s, "/accstatz"))
			if got := fmt.Sprint(z.Accounts); got != want {
				return fmt.Errorf("%s: sent and received %s, want %s", s.Name, got, want)
			}
			return nil
		})
	}
}
