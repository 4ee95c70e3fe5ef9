//go:build !slim

package script

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

const urlParts = `export default (msg) => {
  if (!URL.canParse(msg.text())) return null;
  const u = new URL(msg.text());
  u.searchParams.sort();
  return { text: [u.protocol, u.username, u.password, u.hostname, u.port, u.pathname, u.search, u.hash].join("|") };
}`

func TestURLSplitsAbsoluteURLs(t *testing.T) {
	t.Parallel()
	o := open(t, urlParts, "{}")
	for input, parts := range map[string]string{
		"HTTPS://ann:a:b@Example.com:443/a/b?q=1#top": "https:|ann|a%3Ab|example.com||/a/b|?q=1|#top",

		"http://10.0.0.1:8080":   "http:|||10.0.0.1|8080|/||",
		"http://[::1]/?":         "http:|||[::1]||/||",
		"nats://Host:4222":       "nats:|||Host|4222|||",
		"mailto:ann@example.com": "mailto:|||||ann@example.com||",
		"file:///etc/hosts":      "file:|||||/etc/hosts||",
	} {
		expect(t, o.run(text(input)), "payload="+parts)
	}
	for _, input := range []string{
		"", "example.com", "/path", "http://", "http://a b", "http://a:b", "http://a:65536", "http://10.0.0.256",
		"http://[::1", "http://[1::2::3]",
	} {
		expect(t, o.run(text(input)), "dropped")
	}
}

func TestURLAcceptsTheIPv6AddressesThatGoAccepts(t *testing.T) {
	t.Parallel()
	o := open(t, urlParts, "{}")
	proptest.Check(t, func(r *rapid.T) {
		host := rapid.StringMatching(`(([0-9a-f]{1,4}|):){1,8}([0-9a-g]{0,5}|1\.2\.3\.[0-9]{1,3})`).Draw(r, "host")
		_, err := netip.ParseAddr(host)
		if got := o.run(text(fmt.Sprintf("http://[%s]", host)))[0]; (got == "dropped") != (err != nil) {
			r.Fatalf("got %s, but Go says: %v", got, err)
		}
	})
}

func FuzzURL(f *testing.F) {
	f.Add("https://ann@example.com:1/a?b#c")
	o := open(f, urlParts, "{}")
	f.Fuzz(func(t *testing.T, input string) {
		own := *o
		own.tb = t
		result := own.run(text(strings.ToValidUTF8(input, "\ufffd")))[0]
		if strings.HasPrefix(result, "failed") && !strings.Contains(result, "RangeError: URL ") {
			t.Errorf("%q: %s", input, result)
		}
	})
}
