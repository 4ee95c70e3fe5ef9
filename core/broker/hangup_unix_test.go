//go:build unix

package broker_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/test/kit/wire"
)

// A client that sends a message too large in one go is told, and finds its
// connection reset when the body is more than the rest of a short first read.
func TestMessageTooLargeResetsTheConnection(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{MaxPayload: 100})
	for _, test := range []struct {
		name string
		body int
		end  error
	}{
		{"short", 101, io.EOF},
		{"long", 1001, syscall.ECONNRESET},
	} {
		t.Run(test.name, func(t *testing.T) {
			conn, err := net.Dial("tcp", b.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := conn.SetDeadline(time.Now().Add(wire.Patience)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(conn, wire.Login()+wire.Pub("pay", strings.Repeat("x", test.body))); err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			_, err = io.Copy(&got, conn)
			if err == nil {
				err = io.EOF
			}
			if !errors.Is(err, test.end) || !strings.HasSuffix(got.String(), "-ERR 'Maximum Payload Violation'\r\n") {
				t.Errorf("got %q and %v, want the error and %v", got.String(), err, test.end)
			}
		})
	}
}
