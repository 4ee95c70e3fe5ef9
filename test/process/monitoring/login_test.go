//go:build integration

package monitoring

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// loginWithKey signs the nonce of a new connection.
func loginWithKey(t *testing.T, s *server.Server, user nkeys.KeyPair) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.Addr())
	nonce, _ := c.Info()["nonce"].(string)
	signature, err := user.Sign([]byte(nonce))
	if err != nil {
		t.Fatal(err)
	}
	key, err := user.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	c.Send(wire.Login(fmt.Sprintf(`"nkey":%q,"sig":%q`, key, base64.RawURLEncoding.EncodeToString(signature))))
	c.Sync()
	return c
}

// dial connects from any goroutine.
func dial(s *server.Server) (net.Conn, error) {
	return net.DialTimeout("tcp", s.Addr(), server.Patience)
}

// awaitPong reads up to the answer to a PING.
func awaitPong(c net.Conn) error {
	if err := c.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
		return err
	}
	for in := bufio.NewReader(c); ; {
		line, err := in.ReadString('\n')
		if err != nil || line == "PONG\r\n" {
			return err
		}
	}
}
