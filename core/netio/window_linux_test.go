//go:build linux && !ordinary

package netio_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestOnlyAnUploadHasItsReceiveBufferLimited(t *testing.T) {
	t.Parallel()
	c, client := polled(t, brokertest.Start(t, broker.Options{}))
	buffer := func() (size int, locked bool) {
		size, locked, err := netio.ReceiveBuffer(client)
		if err != nil {
			t.Skipf("this kernel cannot lock a buffer: %v", err)
		}
		return size, locked
	}
	chunk := wire.Pub("chunk", strings.Repeat("x", 128<<10))

	c.Send(strings.Repeat(wire.Pub("event", strings.Repeat("x", 1<<10)), 64))
	c.Sync()
	if _, locked := buffer(); locked {
		t.Fatal("small messages have locked the buffer")
	}
	for range 256 {
		c.Send(chunk)
	}
	eventually(t, "the buffer is small, or cannot grow", func() bool {
		c.Send(chunk + chunk)
		c.Sync()
		size, locked := buffer()
		if locked && size < netio.BaseWindow {
			t.Fatalf("the buffer is locked at only %d bytes", size)
		}
		return locked || size < 2*netio.BaseWindow
	})
}
