package delivery

import (
	"testing"

	"github.com/trellismq/trellis/internal/core/buffer"
)

func TestRequestersCannotSayWhoTheyAre(t *testing.T) {
	t.Parallel()
	const want = "NATS/1.0\r\nA: b\r\nNats-Request-Info: {\"acc\":\"A\"}\r\n\r\n"
	info := RequestInfo{Account: "A"}
	for _, block := range []string{
		"NATS/1.0\r\nA: b\r\nnats-request-info: forged\r\n\r\n",
		"NATS/1.0\r\nA: b\r\nNats-Request-Info : forged\r\n\r\n",
		"NATS/1.0\r\nX: y\nNats-Request-Info: forged\r\nA: b\r\n\r\n",
		"NATS/1.0\nNats-Request-Info: forged\r\nA: b\r\n\r\n",
	} {
		if got := info.addTo([]byte(block), new(buffer.Arena)); string(got) != want {
			t.Errorf("%q became %q", block, got)
		}
	}
}
