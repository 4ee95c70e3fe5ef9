//go:build integration && unix

package configuration

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestReloadThatTurnsLoginsOnReachesConnectionsWithoutConnect(t *testing.T) {
	t.Parallel()
	for name, logins := range map[string]string{
		"users":    "authorization { timeout: 300, users: [{user: ann, password: pw}] }",
		"token":    "authorization { timeout: 300, token: pw }",
		"accounts": "authorization { timeout: 300 }, accounts { A { users: [{user: ann, password: pw}] } }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := server.Start(t, server.Options{Config: "authorization { timeout: 300 }"})
			reader, writer, late := wire.Open(t, s.Addr()), wire.Open(t, s.Addr()), wire.Open(t, s.Addr())
			reader.Send("SUB > 1\r\n")
			reader.Expect("+OK\r\n")
			writer.Sync()
			reloaded(t, s, logins)

			credentials := as("ann", "pw")
			if name == "token" {
				credentials = `"auth_token":"pw"`
			}
			late.Send(wire.Login(credentials), wire.Pub("secret", "x"))
			late.Sync()
			reader.ExpectFatal("Authorization Violation")
			writer.Send(wire.Pub("forged", "x"))
			writer.ExpectFatal("Authorization Violation")
		})
	}
	t.Run("a silent one gets the time for a login", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: "debug: false"})
		silent := wire.Open(t, s.Addr())
		reloaded(t, s, "authorization { timeout: 0.1, token: pw }")
		silent.ExpectFatal("Authentication Timeout")
	})
}

// connectInCrowd keeps connecting without credentials until the returned function is called.
func connectInCrowd(t *testing.T, s *server.Server) (stop func()) {
	var stopped atomic.Bool
	var crowd sync.WaitGroup
	for range 2 {
		crowd.Go(func() {
			for !stopped.Load() {
				nc, err := nats.Connect(s.URL(""), nats.NoReconnect(), nats.Timeout(server.Patience))
				if err != nil {
					t.Errorf("a client without credentials: %v", err)
					return
				}
				nc.Close()
			}
		})
	}
	return func() {
		stopped.Store(true)
		crowd.Wait()
	}
}

func TestReloadAddsTheFirstSystemUserAndKeepsOtherClients(t *testing.T) {
	t.Parallel()
	const user = "accounts { $SYS { users: [{user: admin, password: pw}] } }\n"
	for start, administered := range map[string]string{
		"debug: false\n": user, "accounts { $SYS {} }\n": user, "trace: false\n": user + `system_account: "$SYS"`,
	} {
		s := server.Start(t, server.Options{Config: start})
		stopCrowd := connectInCrowd(t, s)
		defer stopCrowd()
		var clients []*wire.Conn
		for round := range 6 {
			c := wire.Ready(t, s.Addr())
			c.Send("SUB news 1\r\n")
			c.Sync()
			clients = append(clients, c)
			if round%2 == 0 {
				reloaded(t, s, administered)
				admin := wire.Ready(t, s.Addr(), as("admin", "pw"))
				admin.Send(wire.Pub("news", "of another account"))
				admin.Sync()
				admin.Close()
			} else {
				reloaded(t, s, start)
			}
			wire.Ready(t, s.Addr()).Send(wire.Pub("news", fmt.Sprint(round)))
			for _, c := range clients {
				c.Expect(wire.Msg("news", "1", fmt.Sprint(round)))
			}
		}
	}
}

func TestReloadClosesConnectionsAboveALoweredSubscriptionLimit(t *testing.T) {
	t.Parallel()
	limited := func(limit int) string {
		return fmt.Sprintf("accounts { A { users: [{user: ann, password: pw}], limits { max_subs: %d } } }", limit)
	}
	s := server.Start(t, server.Options{Config: limited(10)})
	with := func(subscriptions int) *wire.Conn {
		c := wire.Ready(t, s.Addr(), as("ann", "pw"))
		for i := range subscriptions {
			c.Send(fmt.Sprintf("SUB a.%d %[1]d\r\n", i))
		}
		c.Sync()
		return c
	}
	below, at, above := with(1), with(2), with(3)
	reloaded(t, s, limited(2))
	above.ExpectFatal("maximum subscriptions exceeded")
	at.Send("SUB b b\r\n")
	at.ExpectErr("maximum subscriptions exceeded")
	at.Sync()
	below.Send("SUB b b\r\n")
	below.Sync()
}
