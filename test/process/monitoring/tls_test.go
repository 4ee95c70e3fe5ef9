//go:build integration

package monitoring

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// watched is a server with TLS that is watched over HTTPS.
type watched struct {
	*server.Server
	ca   *certstest.Authority
	pair *certstest.Pair
}

// watch runs a server with these fields in its tls block.
func watch(t *testing.T, fields string) watched {
	t.Helper()
	w := watched{ca: certstest.NewAuthority(t, "root")}
	w.pair = w.ca.Issue(t, certstest.Localhost())
	w.Server = server.Start(t, server.Options{Config: fmt.Sprintf(
		"https: 127.0.0.1:-1\nstore_dir: data\ntls { %s, ca_file: %q\n%s }\n", w.pair.Fields(), w.ca.File, fields,
	)})
	return w
}

// ask reads a document over HTTPS.
func (w watched) ask(t *testing.T, path string, as *certstest.Pair, document any) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: w.ca.Client(as)}
	defer transport.CloseIdleConnections()
	const starting = "Starting https monitor on "
	url := "https://" + strings.TrimPrefix(w.WaitFor(starting).Text, starting) + path
	response, err := (&http.Client{Transport: transport, Timeout: wire.Patience}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(document); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v", url, response.Status, err)
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 04 #4 HTTPS needs no client certificate", func(t *testing.T) {
			var varz struct {
				TLSVerify bool `json:"tls_verify"`
			}
			if watch(t, "verify: true").ask(t, "/varz", nil, &varz); !varz.TLSVerify {
				t.Error("tls_verify is false")
			}
		}},
		{"spec 04 #19 varz shows certificate expiry", func(t *testing.T) {
			w := watch(t, "")
			var varz map[string]any
			w.ask(t, "/varz", nil, &varz)
			if want := w.pair.Certificate.Leaf.NotAfter.UTC().Format(time.RFC3339); varz["tls_cert_not_after"] != want {
				t.Errorf("tls_cert_not_after is %v, want %s", varz["tls_cert_not_after"], want)
			}
			plain := server.Start(t, server.Options{Config: "http: 127.0.0.1:-1\n"})
			const starting = "Starting http monitor on "
			response, err := http.Get("http://" + strings.TrimPrefix(plain.WaitFor(starting).Text, starting) + "/varz")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			var without map[string]any
			if err := json.NewDecoder(response.Body).Decode(&without); err != nil {
				t.Fatal(err)
			}
			if got, shown := without["tls_cert_not_after"]; shown {
				t.Errorf("without TLS tls_cert_not_after is %v", got)
			}
		}},
		{"spec 04 #40 connz shows TLS details", connections},
	} {
		t.Run(line.name, line.test)
	}
}

// connections looks at TLS clients in connz.
func connections(t *testing.T) {
	w := watch(t, "verify: true")
	client := w.ca.Issue(t, certstest.Named("CN=client", "O=Tests"))
	type certificate struct {
		Subject string `json:"subject"`
		Key     string `json:"spki_sha256"`
		Whole   string `json:"cert_sha256"`
	}
	type connz struct {
		Connections []struct {
			Version string        `json:"tls_version"`
			Cipher  string        `json:"tls_cipher_suite"`
			Shown   []certificate `json:"tls_peer_certs"`
		} `json:"connections"`
	}
	c := wire.OpenSecure(t, w.Addr(), w.ca.Client(client))
	c.Send(wire.Login())
	c.Sync()
	var plain, full connz
	w.ask(t, "/connz", nil, &plain)
	if len(plain.Connections) != 1 {
		t.Fatalf("%d connections", len(plain.Connections))
	}
	if got := plain.Connections[0]; got.Version != "1.3" || !strings.HasPrefix(got.Cipher, "TLS_") || len(got.Shown) != 0 {
		t.Errorf("without auth connz shows %+v", got)
	}
	w.ask(t, "/connz?auth=true", nil, &full)
	whole := sha256.Sum256(client.Certificate.Leaf.Raw)
	want := certificate{"CN=client,O=Tests", client.Pin(), hex.EncodeToString(whole[:])}
	if got := full.Connections[0].Shown; len(got) != 1 || got[0] != want {
		t.Errorf("with auth connz shows %+v, want %+v", got, want)
	}
	older := w.ca.Client(client)
	older.MaxVersion, older.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}
	wire.ReadySecure(t, w.Addr(), older)
	w.ask(t, "/connz?sort=cid", nil, &plain)
	if got := plain.Connections[1]; got.Version != "1.2" || got.Cipher != "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256" {
		t.Errorf("with TLS 1.2 connz shows %+v", got)
	}
}

// Once clients' certificates are checked for revocation, so are those of who asks the monitor; varz shows
// what was learned.
func TestPeerVerification(t *testing.T) {
	t.Parallel()
	w := watch(t, "verify: true, ocsp_peer: true")
	responder := certstest.NewResponder(t, w.ca)
	good := w.ca.Issue(t, certstest.Leaf{Subject: []string{"CN=good"}, Responder: responder.URL})
	revoked := w.ca.Issue(t, certstest.Leaf{Subject: []string{"CN=revoked"}, Responder: responder.URL})
	responder.Set(revoked, ocsp.Revoked)
	wire.ReadySecure(t, w.Addr(), w.ca.Client(good))
	_ = wire.Open(t, w.Addr()).ExpectRefusal(w.ca.Client(revoked))
	var varz struct {
		Verify bool `json:"tls_ocsp_peer_verify"`
		Cache  struct {
			Type    string `json:"cache_type"`
			Hits    int    `json:"cache_hits"`
			Misses  int    `json:"cache_misses"`
			Held    int    `json:"cached_responses"`
			Revoked int    `json:"cached_revoked_responses"`
			Good    int    `json:"cached_good_responses"`
		} `json:"ocsp_peer_cache"`
	}
	w.ask(t, "/varz", good, &varz)
	if c := varz.Cache; !varz.Verify || c.Type != "local" || c.Hits != 1 || c.Misses != 2 || c.Held != 2 || c.Revoked != 1 || c.Good != 1 {
		t.Errorf("varz shows %+v", varz)
	}
}
