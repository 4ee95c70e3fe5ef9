package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

func echo(t *testing.T, nc *nats.Conn, subject string) {
	t.Helper()
	if _, err := nc.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(m.Data) }); err != nil {
		t.Fatal(err)
	}
}

func TestMixedRouteOptions(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "routes")
	responder, leaf := certstest.NewResponder(t, ca), certstest.Localhost()
	leaf.Responder = responder.URL
	pair := ca.Issue(t, leaf)
	responder.Set(pair, ocsp.Good)
	secure := fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30}\n", pair.Fields(), ca.Pair().CertFile)
	const password = "authorization {user: route, password: secret, timeout: 30}\n"
	for name, test := range map[string]struct{ config, first, others, user string }{
		"password":                   {"", password, password, "route:secret@"},
		"TLS, password and S2":       {"", secure + password + "compression: on", secure + password, "route:secret@"},
		"OCSP stapling":              {"ocsp {mode: always}\n", secure, secure, ""},
		"other pool sizes and a pin": {"", "pool_size: 2, accounts: [SHOP]", "pool_size: 5, accounts: [SHOP]", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBothRoles(t, func(t *testing.T, first, second string) {
				// The last two meet by gossip, and must find the credentials themselves.
				slots := []*clusterSlot{newSlot(t), newSlot(t), newSlot(t)}
				for i, s := range slots {
					if s.options, s.user = test.others, test.user; i == 0 {
						s.options = test.first
					}
					s.start(t, []string{first, second, first}[i], test.config+mixedAccounts, slots[:min(i, 1)]...)
					echo(t, s.as(t, "shop"), fmt.Sprint("echo.", i))
				}
				for _, s := range slots {
					nc := s.as(t, "shop")
					for i := range slots {
						awaitResponse(t, nc, fmt.Sprint("echo.", i), "hello", "hello")
					}
				}
			})
		})
	}
	t.Run("a wrong password is refused", func(t *testing.T) {
		t.Parallel()
		inBothRoles(t, func(t *testing.T, first, second string) {
			a, b := newSlot(t), newSlot(t)
			a.options, b.options, b.user = password, password, "route:wrong@"
			a.start(t, first, "")
			b.start(t, second, "", a)
			a.WaitFor("authentication error")
			b.WaitFor("Authorization Violation")
		})
	})
}

func TestMixedClusterMeasuresLatency(t *testing.T) {
	t.Parallel()
	config := strings.Replace(mixedAccounts, `{service: "price.*"}`, `{service: "price.*", latency: took}`, 1)
	inBothRoles(t, func(t *testing.T, first, second string) {
		a, b := newSlot(t), newSlot(t)
		a.start(t, first, config)
		b.start(t, second, config, a)
		metrics, desk := natsgo.Subscribe(t, a.as(t, "shop"), "took"), a.as(t, "desk")
		echo(t, natsgo.Connect(t, b.URL("shop:p"), nats.Name("pricer")), "price.tea")
		eventually(t, func() error {
			awaitResponse(t, desk, "price.tea", "1", "1")
			for {
				m, err := metrics.NextMsg(time.Second)
				if err != nil || strings.Contains(string(m.Data), `"name":"pricer"`) {
					return err
				}
			}
		})
	})
}
