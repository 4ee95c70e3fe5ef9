package httpclient

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

// serve starts a service that requires a client certificate of ca, and answers with the client's name.
func serve(t *testing.T, ca *certstest.Authority, leaf certstest.Leaf) string {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	s.TLS = &tls.Config{
		Certificates: []tls.Certificate{ca.Issue(t, leaf).Certificate},
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool(),
	}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL
}

func get(ctx context.Context, transport *Transport, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func newTransport(t *testing.T, files tlsoption.Files) *Transport {
	transport, err := NewTransport(&http.Transport{MaxIdleConnsPerHost: 10}, files)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func TestNewConnectionsUseTheCurrentFilesAndOpenOnesStay(t *testing.T) {
	t.Parallel()
	old, next := certstest.NewAuthority(t, "old"), certstest.NewAuthority(t, "next")
	oldURL, nextURL := serve(t, old, certstest.Localhost()), serve(t, next, certstest.Localhost())
	client := old.Issue(t, certstest.Named("CN=first"))
	transport := newTransport(t, tlsoption.Files{CA: old.File, Cert: client.CertFile, Key: client.KeyFile})
	expect := func(url, want string) {
		t.Helper()
		if got, err := get(t.Context(), transport, url); got != want || err != nil {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	expect(oldURL, "first")

	client.Renew(t, next.Issue(t, certstest.Named("CN=second")))
	if err := os.Rename(next.File, old.File); err != nil {
		t.Fatal(err)
	}
	expect(nextURL, "second")
	expect(oldURL, "first")

	transport.CloseIdleConnections()
	if _, err := get(t.Context(), transport, oldURL); !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Errorf("a service of the replaced authority: %v", err)
	}
}

func TestCertificateOfAnotherHostIsRefused(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "ca")
	url := serve(t, ca, certstest.Leaf{DNS: []string{"other.example"}, Addresses: []string{"127.0.0.2"}})
	client := ca.Issue(t, certstest.Named("CN=client"))
	transport := newTransport(t, tlsoption.Files{CA: ca.File, Cert: client.CertFile, Key: client.KeyFile})
	if _, err := get(t.Context(), transport, url); !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Errorf("got %v, want a failed verification", err)
	}
}

func TestTimeoutClosesTheIdleConnections(t *testing.T) {
	t.Parallel()
	const idle = 4
	var together sync.WaitGroup
	together.Add(idle)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/together":
			together.Done()
			together.Wait()
		case "/silent":
			<-r.Context().Done()
		}
	}))
	var connections atomic.Int64
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	transport := newTransport(t, tlsoption.Files{})
	var requests sync.WaitGroup
	for range idle {
		requests.Go(func() { _, _ = get(t.Context(), transport, s.URL+"/together") })
	}
	requests.Wait()

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := get(ctx, transport, s.URL+"/silent"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the silent request: %v", err)
	}
	if _, err := get(t.Context(), transport, s.URL); err != nil || connections.Load() <= idle {
		t.Errorf("the next request: %v, after %d connections; want a new one", err, connections.Load())
	}
}
