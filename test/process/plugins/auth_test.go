//go:build integration

package plugins

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// badges is a server that knows people by badge, in both syntaxes.
func badges(t *testing.T) map[string]server.Options {
	t.Helper()
	return map[string]server.Options{
		"conf": {File: "s.conf", Config: fmt.Sprintf(`
			auth: [ { process: %q, args: [badge], config: { file: "badges.txt" } }, { driver: userpass } ]
			authorization { timeout: 30, users: [ { user: derek, password: derek-secret } ] }
			accounts { BADGE {} }`, program(t))},
		"toml": {File: "s.toml", Config: fmt.Sprintf(`
			auth = [ { process = %q, args = ["badge"], config = { file = "badges.txt" } }, { driver = "userpass" } ]
			[authorization]
			users = [ { user = "derek", password = "derek-secret" } ]
			[accounts.BADGE]`, program(t))},
	}
}

func refused(t *testing.T, s *server.Server, credentials string) {
	t.Helper()
	if nc, err := nats.Connect(s.URL(credentials), nats.Timeout(server.Patience)); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("%s: %v", credentials, err)
		if err == nil {
			nc.Close()
		}
	}
}

func TestAuthenticatorAsProcess(t *testing.T) {
	for syntax, o := range badges(t) {
		t.Run(syntax, func(t *testing.T) {
			t.Parallel()
			o.Dir = t.TempDir()
			write(t, o.Dir, "badges.txt", "carol 1234-5678\n")
			s := server.Start(t, o)
			natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
			natsgo.Flush(t, natsgo.Connect(t, s.URL("derek:derek-secret")))
			refused(t, s, "carol:derek-secret")
			refused(t, s, "mallory:1234-5678")
		})
	}
}

// The broker keeps what a process says as long as it is told to.
func TestAnswersOfAProcessAreKept(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir, "badges.txt", "carol 1234-5678\n")
	s := server.Start(t, server.Options{Dir: dir, File: "s.conf", Config: fmt.Sprintf(`
		auth: [ { process: %q, args: [badge], cache: 1h, config: { file: "badges.txt" } } ]
		accounts { BADGE {} }`, program(t))})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
	write(t, dir, "badges.txt", "dave 1234-5678\n")
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234-5678")))
	natsgo.Flush(t, natsgo.Connect(t, s.URL("dave:1234-5678")))
	refused(t, s, "carol:8765-4321")
}

// The broker has a process work between attempts, and tells when that fails.
func TestProcessTicks(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`auth: [ { process: %q, args: [pulse], config: { faulty: true } } ]`, program(t))})
	if line := s.WaitForAt("ERR", "tick failed").Text; !strings.Contains(line, "out of beat") || !strings.Contains(line, "authenticator=") {
		t.Errorf("logged %s", line)
	}
	natsgo.Flush(t, natsgo.Connect(t, s.URL("ann:any")))
}
