//go:build integration

package clientprotocol

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/wire"
)

func TestShutdown(t *testing.T) {
	t.Parallel()
	t.Run("spec 01 #117 shutdown closes without an error", func(t *testing.T) {
		t.Parallel()
		s := start(t, "")
		conns := []*wire.Conn{wire.Open(t, s.Addr()), wire.Ready(t, s.Addr()), watch(t, s, "a", "b")}
		if code := s.Stop(); code != 0 {
			t.Errorf("exit code %d", code)
		}
		for _, c := range conns {
			c.ExpectClosed()
		}
	})
}
