package differential

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/realm"
)

func TestConnzNamesTheTrustedProxy(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		proxy, site := realm.NewKey(t, nkeys.CreateServer), freeport.Addr(t)
		way := revocation{before: fmt.Sprintf(`http: %q, proxies { trusted: [{key: %s}] }
			accounts { A { users: [{user: a, password: p}] } }`, site, proxy.Public)}
		way.protocols = []string{"client", "websocket", "leafnodes"}
		s := startGuarded(t, program, way, false)
		s.openAll(way, &loginClient{user: "a", password: "p"}, "direct")
		proxied := s.openAll(way, &loginClient{user: "a", password: "p", proxy: proxy}, "proxied")
		expect := func(query string, want int) {
			eventually(t, func() error {
				if got := strings.Count(pageOf(t, "http://"+site+query), proxy.Public); got != want {
					return fmt.Errorf("%s names the proxy %d times, want %d", query, got, want)
				}
				return nil
			})
		}
		expect("/connz", len(proxied))
		expect("/connz?acc=A&auth=1", len(proxied))
		expect("/connz?state=closed", 0)
		closing := loginClient{user: "a", password: "p", proxy: proxy}
		if err := closing.logIn("STANDARD", s.addresses["client"]); err != nil {
			t.Fatal(err)
		}
		expect("/connz?state=closed", 1)
	})
}

func pageOf(t *testing.T, url string) string {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}
