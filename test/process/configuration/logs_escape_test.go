//go:build integration

package configuration

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestClientTextCannotForgeLogLines(t *testing.T) {
	t.Parallel()
	const (
		config  = "authorization { user: a, password: b }\n"
		forged  = "x\r\n[1] [INF] forged\x1b[2J\u0085end"
		escaped = `x\r\n[1] [INF] forged\x1b[2J\u0085end`
	)
	refuse := func(t *testing.T, addr, field string) {
		connect, _ := json.Marshal(map[string]string{field: forged})
		c := wire.Open(t, addr)
		c.Send("CONNECT " + string(connect) + "\r\n")
		c.ExpectFatal("Authorization Violation")
	}
	for _, field := range []string{"user", "nkey"} {
		t.Run("stderr, "+field, func(t *testing.T) {
			t.Parallel()
			s := server.Start(t, server.Options{Config: config})
			refuse(t, s.Addr(), field)
			if line := s.WaitFor("forged"); line.Level != "ERR" || !strings.Contains(line.Text, escaped) {
				t.Errorf("logged %q", line.Raw)
			}
		})
	}
	t.Run("syslog", func(t *testing.T) {
		t.Parallel()
		peer := syslogd(t)
		server.Launch(t, server.Options{Config: config, Args: []string{"-r", "udp://" + peer.LocalAddr().String()}})
		if err := peer.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
			t.Fatal(err)
		}
		after := func(text string) string {
			for datagram := make([]byte, 1<<16); ; {
				n, err := peer.Read(datagram)
				if err != nil {
					t.Fatal(err)
				}
				if _, rest, found := strings.Cut(string(datagram[:n]), text); found {
					return strings.TrimSuffix(rest, "\n")
				}
			}
		}
		refuse(t, after("Listening for client connections on "), "user")
		if got := after("authentication error"); !strings.Contains(got, escaped) {
			t.Errorf("logged %q", got)
		}
	})
}
