package backend

import (
	"crypto/tls"
	"mime"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// Package test/process/console has the tests against servers. These need addresses and times that it cannot produce.

func TestPlainHTTPNeedsLoopbackAtBothEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		remote, host         string
		secure, option, want bool
	}{
		{remote: "127.0.0.1:1", host: "localhost:8222", want: true},
		{remote: "[::1]:1", host: "[::1]:8222", want: true},
		{remote: "[::ffff:127.0.0.1]:1", host: "N1.localhost", want: true},
		{remote: "127.0.0.1:1", host: "localhost.example.com"},
		{remote: "192.0.2.1:1", host: "localhost:8222"},
		{remote: "192.0.2.1:1", host: "example.com", secure: true, want: true},
		{remote: "192.0.2.1:1", host: "example.com", option: true, want: true},
	} {
		r := &http.Request{RemoteAddr: c.remote, Host: c.host, Header: http.Header{"X-Forwarded-Proto": {"https"}}}
		if c.secure {
			r.TLS = new(tls.ConnectionState)
		}
		if err := checkTransport(r, Settings{AllowPlainHTTP: c.option}); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestThrottleAllowsABurstAndThenOnePerInterval(t *testing.T) {
	t.Parallel()
	th, now := newThrottle[int](3, time.Minute), time.Unix(1e9, 0)
	expect := func(key int, want time.Duration) {
		t.Helper()
		if got := th.take(key, now); got != want {
			t.Fatalf("key %d must wait %v, want %v", key, got, want)
		}
	}
	for range 3 {
		expect(0, 0)
	}
	expect(0, time.Minute)
	th.refund(0)
	expect(0, 0)
	now = now.Add(70 * time.Second)
	expect(0, 0)
	for key := 1; key < 3*maxThrottled; key++ {
		expect(key, 0)
	}
	expect(0, 50*time.Second) // other keys do not push it out
	if len(th.fullAt) > maxThrottled {
		t.Errorf("%d keys are remembered", len(th.fullAt))
	}
}

func TestGuessesForOneUserAreLimitedAcrossAddresses(t *testing.T) {
	t.Parallel()
	l := newLogins(&Backend{clock: stoppedClock{clock.System()}})
	guess := func(address, user string) error {
		err := l.admit(headerOnly{}, netip.MustParseAddr(address), user)
		if err == nil {
			l.running.release()
		}
		return err
	}
	for i := range userBurst {
		if err := guess(netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}).String(), "ann"); err != nil {
			t.Fatal(err)
		}
	}
	if guess("198.51.100.1", "ANN") == nil || guess("198.51.100.1", "bob") != nil {
		t.Error("only ann should have to wait")
	}
	for range addressBurst {
		_ = guess("2001:db8::1", "")
	}
	if guess("2001:db8::2", "") == nil || guess("2001:db8:0:1::1", "") != nil {
		t.Error("only the same IPv6 network should have to wait")
	}
}

type stoppedClock struct{ clock.Clock }

func (stoppedClock) Now() time.Time { return time.Unix(1e9, 0) }

type headerOnly struct{ http.ResponseWriter }

func (headerOnly) Header() http.Header { return http.Header{} }

func TestSessionIsUnknownAtAnotherAddress(t *testing.T) {
	t.Parallel()
	table := newSessionTable(clock.System(), new(Traffic))
	table.byID["id"] = &session{address: netip.MustParseAddr("192.0.2.1")}
	if table.use("id", netip.MustParseAddr("192.0.2.2")) != nil {
		t.Error("the session works from another address")
	}
}

func TestTopicFiltersAreShownAsSubscribed(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		levels := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "", "+", "x.y", "ü b", "<b>"}), 1, 5).Draw(t, "levels")
		filter := strings.Join(levels, "/") + rapid.SampledFrom([]string{"/#", "/z"}).Draw(t, "end")
		subject, err := topic.FilterSubject(filter)
		if got := topicFilter(subject); err != nil || got != filter {
			t.Fatalf("%q is shown as %q: %v", filter, got, err)
		}
	})
}

// checkText verifies that a user's text cannot change a subject, a protocol line or a response header.
func checkText(t interface{ Fatalf(string, ...any) }, text string) {
	p := params{values: url.Values{"stream": {text}}}
	p.name("stream")
	if p.problem == nil && (text == "" || strings.ContainsAny(text, ".*> \t\r\n")) {
		t.Fatalf("the name %q is accepted", text)
	}
	if checkLiteral("subject", text) == nil && strings.ContainsAny(text, " \t\r\n") {
		t.Fatalf("the subject %q is accepted", text)
	}
	p = params{values: url.Values{"seq": {text}, "offset": {text}, "time": {text}, "order": {text}}}
	if q := p.scan(""); p.offset() < 0 || q.Seq+1 == 0 {
		t.Fatalf("%q overflows", text)
	}
	h := http.Header{}
	attach(h, text, 0)
	kind, values, err := mime.ParseMediaType(h.Get("Content-Disposition"))
	if err != nil || kind != "attachment" || strings.ContainsAny(values["filename"], "/\\\r\n\u202e") {
		t.Fatalf("%q gives %q: %v", text, h.Get("Content-Disposition"), err)
	}
}

func TestUsersTextStaysText(t *testing.T) {
	t.Parallel()
	parts := rapid.SampledFrom([]string{"a", ".", "*", ">", " ", "\r\n", "\t", "/", `"`, "\u202e", "\xff", "999999"})
	proptest.Check(t, func(t *rapid.T) { checkText(t, strings.Join(rapid.SliceOfN(parts, 0, 5).Draw(t, "parts"), "")) })
}

func FuzzParameters(f *testing.F) {
	f.Add("orders.*\r\nPUB x 0")
	f.Add("18446744073709551615")
	f.Fuzz(func(t *testing.T, text string) { checkText(t, text) })
}
