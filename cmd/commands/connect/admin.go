package connect

import (
	"bytes"
	"context"
	"net"
	"net/http"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

// Admin sends a request to the admin socket of a server on this machine.
func Admin(ctx context.Context, socket, verb string, body []byte) (*http.Response, error) {
	client := http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return hostnet.From(ctx).DialContext(ctx, "unix", socket)
		},
		DisableKeepAlives: true,
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://admin/"+verb, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return client.Do(request)
}
