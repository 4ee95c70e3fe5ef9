package certs

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/s2"
	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
)

func signer(t testing.TB, p *certstest.Pair) crypto.Signer {
	t.Helper()
	s, ok := p.Certificate.PrivateKey.(crypto.Signer)
	if !ok {
		t.Fatal("the key cannot sign")
	}
	return s
}

// checked is a server that checks its peers at an authority's responder.
type checked struct {
	ca        *certstest.Authority
	responder *certstest.Responder
	server    *certstest.Pair
	client    *certstest.Pair
}

func newChecked(t *testing.T) *checked {
	t.Helper()
	c := &checked{ca: certstest.NewAuthority(t, "root")}
	c.responder = certstest.NewResponder(t, c.ca)
	c.server = c.ca.Issue(t, certstest.Localhost())
	c.client = c.ca.Issue(t, certstest.Leaf{Subject: []string{"CN=client"}, Responder: c.responder.URL})
	return c
}

func (c *checked) text(cache, peer string) string {
	return cache + "\n" + block(c.server, authorities(c.ca), "verify: true", "ocsp_peer: "+peer)
}

const uncached = "ocsp_cache: false"

func TestPeerCheck(t *testing.T) {
	const refused = "client not OCSP valid: [CN=client]"
	for _, test := range []struct {
		name, peer string
		status     int
		failure    int
		fault      string
		logged     string
	}{
		{"good", "true", ocsp.Good, 0, "", ""},
		{"not checked", "{ verify: false }", ocsp.Revoked, 0, "", ""},
		{"revoked", "true", ocsp.Revoked, 0, refused + ": OCSP status is revoked", ""},
		{"unknown", "true", ocsp.Unknown, 0, refused + ": OCSP status is unknown", ""},
		{"unknown is good", "{ verify: true, unknown_is_good: true }", ocsp.Unknown, 0, "", ""},
		{"warned about", "{ verify: true, warn_only: true }", ocsp.Revoked, 0, "", "because warn_only is set"},
		{"unreachable", "true", ocsp.Good, http.StatusBadGateway, refused + ": " + errUnreachable.Error(), ""},
		{"unreachable is allowed", "{ verify: true, allow_when_ca_unreachable: true }", ocsp.Good, http.StatusBadGateway, "",
			"because allow_when_ca_unreachable is set"},
		{"revoked is not unreachable", "{ verify: true, allow_when_ca_unreachable: true }", ocsp.Revoked, 0, refused, ""},
	} {
		c := newChecked(t)
		c.responder.Set(c.client, test.status)
		c.responder.Fail(test.failure)
		k := newKeeper(t, Environment{})
		meet(t, k.apply(t, c.text(uncached, test.peer)), c.ca.Client(c.client)).want(t, test.name, test.fault)
		if !strings.Contains(k.log.text(), test.logged) {
			t.Errorf("%s: logged\n%s", test.name, k.log.text())
		}
	}
}

func TestPeerCheckChains(t *testing.T) {
	c := newChecked(t)
	between := c.ca.Below(t, "between", c.responder.URL)
	linked := between.Issue(t, certstest.Named("CN=linked"))
	silent := c.ca.Issue(t, certstest.Named("CN=silent"))
	server := listen(t, c.text(uncached, "true"))
	meet(t, server, c.ca.Client(silent)).want(t, "names no responder", "")
	meet(t, server, c.ca.Client(linked)).want(t, "its authority is good", "")
	c.responder.Set(between.Pair(), ocsp.Revoked)
	meet(t, server, c.ca.Client(linked)).want(t, "its authority was revoked", "[CN=between,O=Tests]: OCSP status is revoked")
}

// What is found against a peer is reported: the link at fault, then that the peer is
// refused. What is let in all the same is not.
func TestPeerFindings(t *testing.T) {
	c := newChecked(t)
	between := c.ca.Below(t, "between", c.responder.URL)
	linked := between.Issue(t, certstest.Named("CN=linked"))
	c.responder.Set(c.client, ocsp.Revoked)
	found := make(chan Finding, 8)
	meeting := func(peer string, p *certstest.Pair, now func() time.Time) {
		c.responder.Clock(now)
		k := newKeeper(t, Environment{Report: func(f Finding) { found <- f }})
		meet(t, k.apply(t, c.text(uncached, peer)), c.ca.Client(p))
	}
	expect := func(p, link *certstest.Pair, reason string) {
		t.Helper()
		for _, want := range []Finding{{p.Certificate.Leaf, link.Certificate.Leaf, reason}, {p.Certificate.Leaf, nil, "client not OCSP valid"}} {
			select {
			case f := <-found:
				if !f.Peer.Equal(want.Peer) || (f.Link == nil) != (want.Link == nil) || f.Link != nil && !f.Link.Equal(want.Link) || f.Reason != want.Reason {
					t.Errorf("found %q against %v of %v", f.Reason, f.Link, f.Peer.Subject)
				}
			default:
				t.Errorf("not reported: %s", want.Reason)
			}
		}
	}
	early := func() time.Time { return time.Now().Add(time.Hour) }
	meeting("true", c.client, time.Now)
	expect(c.client, c.client, "Invalid OCSP response status: revoked")
	meeting("true", linked, early)
	expect(linked, between.Pair(), "OCSP response not in effectivity window")
	c.responder.Set(between.Pair(), ocsp.Unknown)
	meeting("true", linked, time.Now)
	expect(linked, between.Pair(), "Invalid OCSP response status: unknown")
	meeting("{ verify: true, warn_only: true }", c.client, time.Now)
	c.responder.Fail(http.StatusBadGateway)
	meeting("true", c.client, time.Now)
	expect(c.client, c.client, "Failed OCSP response fetch")
	if len(found) > 0 {
		t.Errorf("%d findings too many", len(found))
	}
}

func TestPeerCheckNeedsVerify(t *testing.T) {
	c := newChecked(t)
	k := newKeeper(t, Environment{})
	if got := k.refusal(t, block(c.server, "ocsp_peer: true")); got != errPeerWithoutVerify.Error() {
		t.Errorf("refused with %s", got)
	}
}

// Monitoring asks for certificates once they are checked for revocation.
func TestPeerCheckOfMonitoring(t *testing.T) {
	c := newChecked(t)
	k := newKeeper(t, Environment{})
	k.apply(t, c.text(uncached, "true"))
	meet(t, k.Monitoring(), c.ca.Client(nil)).want(t, "none", "client didn't provide a certificate")
	meet(t, k.Monitoring(), c.ca.Client(c.client)).want(t, "good", "")
	c.responder.Set(c.client, ocsp.Revoked)
	meet(t, k.Monitoring(), c.ca.Client(c.client)).want(t, "revoked", "client not OCSP valid")
}

func TestPeerCheckClocks(t *testing.T) {
	c := newChecked(t)
	for _, test := range []struct {
		name, peer string
		ahead      time.Duration
		valid      time.Duration
		fault      string
	}{
		{"within the tolerance", "true", 20 * time.Second, time.Hour, ""},
		{"beyond", "true", 10 * time.Minute, time.Hour, "not valid before"},
		{"tolerated", "{ verify: true, allowed_clockskew: 1h }", 10 * time.Minute, time.Hour, ""},
		{"without tolerance", "{ verify: true, allowed_clockskew: 0 }", 20 * time.Second, time.Hour, "not valid before"},
		{"no such tolerance", "{ verify: true, allowed_clockskew: -1 }", 20 * time.Second, time.Hour, ""},
		{"late", "true", -2 * time.Hour, time.Hour, "expired at"},
		{"open, recent", "true", -30 * time.Minute, 0, ""},
		{"open, for no time", "{ verify: true, cache_ttl_when_next_update_unset: 0 }", -time.Minute, 0, "expired at"},
		{"open, too old", "{ verify: true, cache_ttl_when_next_update_unset: 60 }", -30 * time.Minute, 0, "expired at"},
	} {
		c.responder.Clock(func() time.Time { return time.Now().Add(test.ahead) })
		c.responder.Valid(test.valid)
		meet(t, listen(t, c.text(uncached, test.peer)), c.ca.Client(c.client)).want(t, test.name, test.fault)
	}
}

func TestPeerCache(t *testing.T) {
	c := newChecked(t)
	dir := t.TempDir()
	text := c.text(fmt.Sprintf("ocsp_cache: { local_store: %q, save_interval: 10 }", dir), "true")
	manual := clocktest.New()
	c.responder.Clock(manual.Now)
	k := newKeeper(t, Environment{Clock: manual})
	server := k.apply(t, text)
	for range 3 {
		meet(t, server, c.ca.Client(c.client)).want(t, "good", "")
	}
	bad := c.ca.Issue(t, certstest.Leaf{Subject: []string{"CN=bad"}, Responder: c.responder.URL})
	c.responder.Set(bad, ocsp.Revoked)
	meet(t, server, c.ca.Client(bad)).want(t, "revoked", "revoked")
	want := CacheStatistics{Type: "local", Hits: 2, Misses: 2, Responses: 2, Good: 1, Revoked: 1}
	if got, ok := k.PeerCache(); !ok || got != want {
		t.Errorf("figures are %+v", got)
	}
	k.Close()

	// The next server knows what this one has learned.
	c.responder.Fail(http.StatusInternalServerError)
	next := newKeeper(t, Environment{Clock: manual})
	server = next.apply(t, text)
	meet(t, server, c.ca.Client(c.client)).want(t, "from the file", "")
	meet(t, server, c.ca.Client(bad)).want(t, "from the file, revoked", "revoked")
	if got, _ := next.PeerCache(); got.Hits != 2 || got.Misses != 0 {
		t.Errorf("figures are %+v", got)
	}
	next.Close()

	// Nonsense in the file is forgotten, and said.
	if err := os.WriteFile(filepath.Join(dir, cacheFile), []byte(`{"x": `), 0o600); err != nil {
		t.Fatal(err)
	}
	last := newKeeper(t, Environment{Clock: manual})
	meet(t, last.apply(t, text), c.ca.Client(c.client)).want(t, "without a cache", errUnreachable.Error())
	if !strings.Contains(last.log.text(), "empty OCSP peer cache") {
		t.Errorf("logged\n%s", last.log.text())
	}
}

// The file is one that nats-server wrote, or may read.
func TestPeerCacheFile(t *testing.T) {
	c := newChecked(t)
	dir := t.TempDir()
	c.responder.Set(c.client, ocsp.Revoked)
	k := newKeeper(t, Environment{})
	meet(t, k.apply(t, c.text(fmt.Sprintf("ocsp_cache: { local_store: %q }", dir), "true")), c.ca.Client(c.client)).want(t, "revoked", "revoked")
	k.Close()
	text, err := os.ReadFile(filepath.Join(dir, "cache.json"))
	if err != nil {
		t.Fatal(err)
	}
	var items map[string]struct {
		Subject  string    `json:"subject"`
		CachedAt time.Time `json:"cached_at"`
		Status   string    `json:"resp_status"`
		Expires  time.Time `json:"resp_expires"`
		Response []byte    `json:"resp"`
	}
	if err := json.Unmarshal(text, &items); err != nil {
		t.Fatal(err)
	}
	leaf := c.client.Certificate.Leaf
	sum := sha256.Sum256(leaf.Raw)
	item := items[base64.StdEncoding.EncodeToString(sum[:])]
	raw, err := io.ReadAll(s2.NewReader(bytes.NewReader(item.Response)))
	if err != nil {
		t.Fatal(err)
	}
	ocspResponse, err := ocsp.ParseResponse(raw, nil)
	if err != nil || ocspResponse.SerialNumber.Cmp(leaf.SerialNumber) != 0 || !ocspResponse.NextUpdate.Equal(item.Expires) {
		t.Errorf("the file has %v (%v), expiring %v", ocspResponse, err, item.Expires)
	}
	if item.Subject != leaf.Subject.String() || item.Status != "revoked" || time.Since(item.CachedAt).Abs() > time.Hour {
		t.Errorf("the file has %+v", item)
	}
}

// Answers that no longer hold are forgotten when the cache is saved; revocations
// only when they are not to be preserved. Until then, a revocation outweighs that
// the authority cannot be reached.
func TestPeerCacheForgets(t *testing.T) {
	for _, preserve := range []bool{false, true} {
		c := newChecked(t)
		manual := clocktest.New()
		c.responder.Clock(manual.Now)
		c.responder.Valid(time.Minute)
		c.responder.Set(c.client, ocsp.Revoked)
		cache := fmt.Sprintf("ocsp_cache: { local_store: %q, save_interval: 1h, preserve_revoked: %v }", t.TempDir(), preserve)
		text := c.text(cache, "{ verify: true, allow_when_ca_unreachable: true }")
		k := newKeeper(t, Environment{Clock: manual})
		server := k.apply(t, text)
		meet(t, server, c.ca.Client(c.client)).want(t, "revoked", "revoked")
		c.responder.Fail(http.StatusInternalServerError)
		manual.Step()
		k.Close()
		fault := ""
		if preserve {
			fault = errUnreachable.Error()
		}
		server = newKeeper(t, Environment{Clock: manual}).apply(t, text)
		meet(t, server, c.ca.Client(c.client)).want(t, fmt.Sprintf("preserve %v", preserve), fault)
	}
}

func TestPeerCacheOverReload(t *testing.T) {
	c := newChecked(t)
	k := newKeeper(t, Environment{})
	cache := fmt.Sprintf("ocsp_cache: { local_store: %q }", t.TempDir())
	meet(t, k.apply(t, c.text(cache, "true")), c.ca.Client(c.client)).want(t, "first", "")
	k.apply(t, c.text(cache, "{ verify: true, warn_only: true }"))
	if got, _ := k.PeerCache(); got.Responses != 1 {
		t.Errorf("the cache was lost: %+v", got)
	}
	k.apply(t, c.text(uncached, "true"))
	if got, ok := k.PeerCache(); ok {
		t.Errorf("the cache is still there: %+v", got)
	}
	k.apply(t, block(c.server))
	if _, ok := k.PeerCache(); ok {
		t.Error("a cache without a check of peers")
	}
}

// Without a word about it there is a cache, where nats-server has it.
func TestPeerCacheByDefault(t *testing.T) {
	t.Chdir(t.TempDir())
	c := newChecked(t)
	k := newKeeper(t, Environment{})
	meet(t, k.apply(t, c.text("", "true")), c.ca.Client(c.client)).want(t, "good", "")
	k.Close()
	if _, err := os.Stat(filepath.Join("_rc_", "cache.json")); err != nil {
		t.Error(err)
	}
}

// The host name of each responder is the time that it takes to respond.
func TestAnyResponderThatRepliesInTimeIsHeard(t *testing.T) {
	t.Parallel()
	const timeout = 6 * time.Second
	for delays, want := range map[string]struct {
		took     time.Duration
		requests int32
		err      error
	}{
		"1s 1s":    {time.Second, 1, nil},
		"1h 1s":    {4 * time.Second, 2, nil},
		"1h 1h 1s": {5 * time.Second, 3, nil},
		"5s 5s":    {5 * time.Second, 2, nil},
		"5s 1h 1h": {5 * time.Second, 3, nil},
		"1h 1h":    {timeout, 2, errUnreachable},
	} {
		c := newChecked(t)
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			client := newOCSPClient(clock.System())
			client.client.Transport = roundTripper(func(request *http.Request) (*http.Response, error) {
				requests.Add(1)
				delay, _ := time.ParseDuration(request.URL.Host)
				select {
				case <-time.After(delay):
				case <-request.Context().Done():
					return nil, request.Context().Err()
				}
				recorder := httptest.NewRecorder()
				c.responder.ServeHTTP(recorder, request)
				return recorder.Result(), nil
			})
			var responders []string
			for delay := range strings.FieldsSeq(delays) {
				responders = append(responders, "http://"+delay)
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			_, err := client.ask(ctx, responders, c.client.Certificate.Leaf, c.ca.Pair().Certificate.Leaf, validity{})
			if !errors.Is(err, want.err) || time.Since(began) != want.took || requests.Load() != want.requests {
				t.Errorf("%s: %d requests in %v: %v", delays, requests.Load(), time.Since(began), err)
			}
		})
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(request *http.Request) (*http.Response, error) { return f(request) }
