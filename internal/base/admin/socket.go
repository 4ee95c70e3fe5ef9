package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

// ErrOlderRelease means that the server has no such verb.
var ErrOlderRelease = errors.New("the server does not know the request: it runs an older release")

// Socket is the path of the admin socket of a server on this machine.
type Socket string

// Post sends a request, and returns the undecoded response.
func (s Socket) Post(ctx context.Context, verb string, body []byte) (*http.Response, error) {
	client := http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return hostnet.From(ctx).DialContext(ctx, "unix", string(s))
		},
		DisableKeepAlives: true,
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://admin/"+verb, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return client.Do(request)
}

// Exchange sends an encoded request, and decodes the data of its response unless data is nil.
func (s Socket) Exchange(ctx context.Context, verb string, body []byte, data any) error {
	response, err := s.Post(ctx, verb, body)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	if response.StatusCode == http.StatusNotFound {
		return fmt.Errorf("%s: %w", s, ErrOlderRelease)
	}
	var answer struct {
		Data  json.RawMessage
		Error string
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s: %s: %w", s, response.Status, err)
	}
	if answer.Error != "" {
		return ServerError(answer.Error)
	}
	if data == nil || len(answer.Data) == 0 {
		return nil
	}
	return json.Unmarshal(answer.Data, data)
}
