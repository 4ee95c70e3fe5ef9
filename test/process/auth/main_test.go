//go:build integration

package auth

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

const notAuthorized = "Authorization Violation"

// start runs a server in this process. Paths in the configuration must be absolute.
func start(t *testing.T, config string) *server.Server {
	t.Helper()
	return virtual.StartRealTime(t, server.Options{Config: config})
}

// startProgram runs a server as a child process, in a working directory of its own.
func startProgram(t *testing.T, config string) *server.Server {
	t.Helper()
	return server.Start(t, server.Options{Config: config})
}

// startAt runs a server in this process on a virtual clock.
func startAt(t *testing.T, clock *clocktest.Manual, config string) *server.Server {
	t.Helper()
	return virtual.Start(t, clock, server.Options{Config: config})
}

// lifetime is how long expiring JWTs are valid, in virtual time.
const lifetime = 20 * time.Second

// tick is the resolution of the server's timers.
const tick = clock.Tick

// outlive lets a lifetime pass, and checks that the connections are still open just before its end.
func outlive(clock *clocktest.Manual, open ...*wire.Conn) {
	clock.Elapse(lifetime - tick)
	for _, c := range open {
		c.Sync()
	}
	clock.Elapse(2 * tick)
}

// password is the members of a CONNECT that log a user in.
func password(user, pass string) string { return fmt.Sprintf(`"user":%q,"pass":%q`, user, pass) }

// accepted logs in with these members of CONNECT and returns the ready connection.
func accepted(t *testing.T, s *server.Server, members ...string) *wire.Conn {
	t.Helper()
	return wire.Ready(t, s.Addr(), members...)
}

// refused expects the login with these members of CONNECT to fail.
func refused(t *testing.T, s *server.Server, members ...string) {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(members...))
	c.ExpectFatal(notAuthorized)
}

// account returns the account that the login leads to.
func account(t *testing.T, s *server.Server, members ...string) (string, wire.Info) {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(append(members, `"protocol":1`)...), "PING\r\n")
	c.Expect("PONG\r\n")
	info := c.ExpectInfo()
	if info["connect_info"] != true {
		t.Errorf("connect_info is %v", info["connect_info"])
	}
	name, _ := info["remote_account"].(string)
	return name, info
}

// hash returns a bcrypt hash of the secret at the least cost, with this prefix instead of $2a$.
func hash(t *testing.T, secret, prefix string) string {
	t.Helper()
	h, err := bcrypt.GenerateFromPassword([]byte(secret), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return prefix + strings.TrimPrefix(string(h), "$2a$")
}
