//go:build integration

package plugins

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// prefixing is a server that puts a prefix before the subjects of orders.
func prefixing(t *testing.T) server.Options {
	t.Helper()
	return server.Options{Config: fmt.Sprintf(`
		transforms: [ {
			name: tenant, process: %q, args: [tenant], config: { tenant: acme }
			on: publish, subjects: "orders.>", emit: "ACME.>"
		} ]`, program(t))}
}

func TestTransformAsProcess(t *testing.T) {
	t.Parallel()
	s := server.Start(t, prefixing(t))
	nc := natsgo.Connect(t, s.URL(""))
	all := natsgo.Subscribe(t, nc, ">")
	const messages = 5000
	for i := range messages {
		if err := nc.Publish(fmt.Sprintf("orders.%d", i%7), []byte(strconv.Itoa(i))); err != nil {
			t.Fatal(err)
		}
	}
	natsgo.Publish(t, nc, "other", "x")
	for i := range messages {
		natsgo.Expect(t, all, fmt.Sprintf("ACME.orders.%d", i%7), strconv.Itoa(i))
	}
	natsgo.Expect(t, all, "other", "x")
}
