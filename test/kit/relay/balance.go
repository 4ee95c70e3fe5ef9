package relay

import (
	"context"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/test/kit/shortdir"
)

// Balance starts a gRPC load balancer that ends with the test, and returns its Unix socket. Like nginx and Envoy, it
// sends each call to the next of the servers, whose sockets are given.
func Balance(tb testing.TB, sockets ...string) string {
	tb.Helper()
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	b := new(balancer)
	for _, socket := range sockets {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}
		transport := &http.Transport{Protocols: protocols, DialContext: dial}
		tb.Cleanup(transport.CloseIdleConnections)
		b.servers = append(b.servers, transport)
	}
	path := filepath.Join(shortdir.New(tb), "s")
	listener, err := net.Listen("unix", path)
	if err != nil {
		tb.Fatal(err)
	}
	front := &http.Server{Handler: b, Protocols: protocols}
	go front.Serve(listener)
	tb.Cleanup(func() { front.Close() })
	return path
}

type balancer struct {
	servers []*http.Transport
	calls   atomic.Uint64
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	call := r.Clone(r.Context())
	call.RequestURI = ""
	call.URL.Scheme = "http"
	call.URL.Host = "server"
	response, err := b.servers[b.calls.Add(1)%uint64(len(b.servers))].RoundTrip(call)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer response.Body.Close()
	maps.Copy(w.Header(), response.Header)
	if response.Header.Get("Grpc-Status") != "" { // the header is the whole response, and must not be flushed
		return
	}
	w.(http.Flusher).Flush()
	buffer := make([]byte, 32<<10)
	for err == nil {
		var n int
		n, err = response.Body.Read(buffer)
		_, _ = w.Write(buffer[:n]) // a client that has left cancels the call
		w.(http.Flusher).Flush()
	}
	for name, values := range response.Trailer {
		w.Header()[http.TrailerPrefix+name] = values
	}
}
