//go:build integration

package streams

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
)

func TestMonitoringShowsNoHeaderOfABlockedKey(t *testing.T) {
	t.Parallel()
	const secret = "session-secret"
	monitor := fmt.Sprint("127.0.0.1:", freeport.Port(t))
	c := connectConsumer(t, startStreams(t, fmt.Sprintf("jetstream { store_dir: data }\nhttp: %q", monitor)), "")
	c.stream(0, nil)
	c.consumer(selecting("order_by", "header:Session"))
	for _, session := range []string{secret, secret, "other"} {
		c.store("s.x", "", "Session", session)
	}
	c.take(1, 3)
	for _, path := range []string{"/jsz?consumers=1&config=1", "/metrics"} {
		c.expectReport("oldest_blocked_key", secret)
		response, err := http.Get("http://" + monitor + path)
		c.check(err)
		body, err := io.ReadAll(response.Body)
		c.check(err)
		c.check(response.Body.Close())
		if page := string(body); strings.Contains(page, secret) || !strings.Contains(page, "oldest_blocked_") {
			t.Errorf("%s must show the blockage without its key:\n%s", path, page)
		}
	}
}
