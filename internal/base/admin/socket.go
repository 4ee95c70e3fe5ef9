package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

// ErrOlderRelease means that the server has no such verb.
var ErrOlderRelease = errors.New("the server does not know the request: it runs an older release")

// Socket is the path of the admin socket of a server on this machine.
type Socket string

// dialError is a failure to connect to a socket.
type dialError struct {
	socket Socket
	err    error
}

func (e *dialError) Unwrap() error { return e.err }

func (e *dialError) Error() string {
	switch {
	case errors.Is(e.err, fs.ErrNotExist), errors.Is(e.err, errRefused):
		return fmt.Sprintf("no server runs with the admin socket %s", e.socket)
	case errors.Is(e.err, fs.ErrPermission):
		return fmt.Sprintf("%s: permission denied; run the command as the server's user", e.socket)
	}
	return fmt.Sprintf("cannot connect to the admin socket: %v", e.err)
}

func (s Socket) dial(ctx context.Context) (net.Conn, error) {
	conn, err := hostnet.From(ctx).DialContext(ctx, "unix", string(s))
	if err != nil {
		return nil, &dialError{socket: s, err: err}
	}
	return conn, nil
}

// Post sends a request, and returns the undecoded response.
func (s Socket) Post(ctx context.Context, verb string, body []byte) (*http.Response, error) {
	client := http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return s.dial(ctx) },
		DisableKeepAlives: true,
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://admin/"+verb, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if unreachable, ok := errors.AsType[*dialError](err); ok {
		return nil, unreachable
	}
	if failed, ok := errors.AsType[*url.Error](err); ok { // its URL means nothing to a user
		return nil, fmt.Errorf("%s: the server has not responded: %w", s, failed.Err)
	}
	return response, err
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
