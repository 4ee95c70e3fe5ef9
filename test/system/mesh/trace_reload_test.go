//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestReloadChangesAllowTraceForExistingSubscriptions(t *testing.T) {
	const config = `accounts {
		A { users: [{user: a, password: p}], exports: [{stream: news}]
		    imports: [{service: {account: B, subject: help}}] }
		B { users: [{user: b, password: p}], exports: [{service: help, allow_trace: %t}]
		    imports: [{stream: {account: A, subject: news}, allow_trace: %[1]t}] }
	}`
	vnet.Test(t, func(t *testing.T) {
		s := network(t, nil).Add(settings{Standalone: true, Config: fmt.Sprintf(config, true)})
		natsgo.Subscribe(t, s.Connect(as("b"), nats.Name("private-name")), "*")
		nc := s.Connect(as("a"))
		traces := natsgo.Subscribe(t, nc, "traces")
		for _, allowed := range []bool{true, false, true} {
			s.Settings.Config = fmt.Sprintf(config, allowed)
			s.Reload()
			for _, subject := range []string{"news", "help"} {
				traced := &nats.Msg{Subject: subject, Header: nats.Header{"Nats-Trace-Dest": {"traces"}}}
				if err := nc.PublishMsg(traced); err != nil {
					t.Fatal(err)
				}
				event, err := traces.NextMsg(natsgo.Patience)
				if err != nil {
					t.Fatal(err)
				}
				if strings.Contains(string(event.Data), "private-name") != allowed {
					t.Errorf("with allow_trace: %t, the trace on %s is %s", allowed, subject, event.Data)
				}
			}
		}
	})
}
