//go:build integration

package mesh

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestMaskCoversMessagesThatTheirStreamRenames(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := network(t, nil).Add(settings{Standalone: true, Config: `jetstream {}
			transforms: [{name: mask, on: deliver, subjects: ["orders.>", "archive.orders.both"], driver: rule
				config {rules: [{payload: "'{}'"}]}}]`})
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		js, err := s.Connect().JetStream()
		check(err)
		_, err = js.AddStream(&nats.StreamConfig{
			Name: "S", Subjects: []string{"orders.>", "notes"}, AllowDirect: true, Storage: nats.MemoryStorage,
			SubjectTransform: &nats.SubjectTransformConfig{Source: ">", Destination: "archive.>"},
		})
		check(err)
		deliveries, err := js.SubscribeSync("", nats.BindStream("S"))
		check(err)
		const order = `{"card":1}`
		for _, c := range []struct{ subject, body, origin string }{
			{"orders.new", "{}", "orders.new"}, {"orders.paid", "{}", "orders.paid"},
			{"orders.both", "{}", ""}, {"notes", order, ""},
		} {
			ack, err := js.Publish(c.subject, []byte(order))
			check(err)
			natsgo.Expect(t, deliveries, "archive."+c.subject, c.body)
			for _, options := range [][]nats.JSOpt{nil, {nats.DirectGet()}} {
				m, err := js.GetMsg("S", ack.Sequence, options...)
				check(err)
				if string(m.Data) != c.body || m.Header.Get("Trellis-Origin") != c.origin {
					t.Errorf("a get of %s returns %s with %v", c.subject, m.Data, m.Header)
				}
			}
		}
	})
}
