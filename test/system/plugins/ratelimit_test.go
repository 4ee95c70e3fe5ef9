//go:build integration

package plugins

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// rateLimit earns no token during a test, so that counts are exact.
func rateLimit(per string, burst int) string {
	return fmt.Sprintf(`
		transforms: [{ name: fair, driver: ratelimit, on: publish, subjects: "call.>"
			config: { per: %s, rate: 1, interval: "1000h", burst: %d } }]`, per, burst)
}

// admitted sends requests on a subject below call, and returns how many of them are not rejected.
func admitted(t *testing.T, c *kitcheck.Client, subject string, n int) (passed int) {
	t.Helper()
	for range n {
		got := c.Call(subject, "ok")
		if got == "ok" {
			passed++
		} else if !strings.Contains(got, "rejected by fair: rate limit exceeded") {
			t.Fatalf("got %q", got)
		}
	}
	return passed
}

func TestRateLimitIsExactOnOneServer(t *testing.T) {
	t.Parallel()
	// The columns are ann, ann on another subject, ann's second connection, amy, and bob in another account.
	for per, want := range map[string]string{
		"user": "[5 0 0 5 5]", "account": "[5 0 0 0 5]", "connection": "[5 0 5 5 5]", "subject": "[5 5 0 0 5]",
	} {
		url := startSingle(t, kitcheck.Accounts+jetStream(t)+rateLimit(per, 5)).URL()
		ann := kitcheck.Connect(t, url, "ann")
		got := []int{admitted(t, ann, "a", 8), admitted(t, ann, "b", 8)}
		for _, user := range []string{"ann", "amy", "bob"} {
			got = append(got, admitted(t, kitcheck.Connect(t, url, user), "a", 8))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("per %s: %v messages passed, want %s", per, got, want)
		}
	}
}

func TestRateLimitKeepsItsBucketsThroughAReload(t *testing.T) {
	t.Parallel()
	s := startSingle(t, users+rateLimit("user", 3))
	ann := kitcheck.Connect(t, s.URL(), "ann")
	before := admitted(t, ann, "a", 2)
	s.Settings.Config += "\nping_max: 5"
	s.Reload()
	if after := admitted(t, ann, "a", 5); before != 2 || after != 1 {
		t.Errorf("%d messages passed before and %d after, want 2 and 1", before, after)
	}
}

// The driver's own tests check the amounts, on virtual time. This one checks that its reports reach other servers.
func TestRateLimitIsSharedByACluster(t *testing.T) {
	t.Parallel()
	servers := startCluster(t, testcluster.Options{}, func() string { return users + rateLimit("subject", 1) })
	first := kitcheck.Connect(t, servers[0].URL(), "ann")
	for n, s := range servers[1:] {
		other := kitcheck.Connect(t, s.URL(), "ann")
		// Each key is spent on the first server, and tried once on the other with a delay that grows.
		polls := 0
		poll.Until(t, func() error {
			polls++
			if admitted(t, first, fmt.Sprint(n, ".", polls), 2) != 1 {
				t.Fatal("the first server has not admitted exactly one message")
			}
			if polls%2 == 1 || admitted(t, other, fmt.Sprint(n, ".", polls/2), 1) == 1 {
				return errors.New("the other server has admitted the message too")
			}
			return nil
		})
	}
}
