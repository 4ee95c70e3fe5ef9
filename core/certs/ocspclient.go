package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"golang.org/x/crypto/ocsp"
)

const (
	// maxGetURL is the length of the longest GET request that responders must accept.
	maxGetURL = 255
	// maxResponseSize limits a response, in bytes. Usual ones have a few hundred.
	maxResponseSize = 1 << 20
)

var (
	errNoResponder = errors.New("no available OCSP responders: neither the certificate nor the configuration names one")
	errUnreachable = errors.New("no OCSP responder replied")
)

// ocspClient queries OCSP responders over HTTP. It is safe for concurrent use.
type ocspClient struct {
	client *http.Client
	clock  clock.Clock
}

func newOCSPClient(c clock.Clock) *ocspClient {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableKeepAlives = true // requests are hours apart
	return &ocspClient{client: &http.Client{Transport: transport}, clock: c}
}

// ask returns the first authentic, current response, whatever its status. It asks the responders in order: the next one
// when one has failed, or has had its share of the time. A slow responder can still reply after that. The error wraps
// errUnreachable if a responder did not reply.
func (a *ocspClient) ask(
	ctx context.Context, responders []string, leaf, issuer *x509.Certificate, v validity,
) (*ocspResponse, error) {
	if len(responders) == 0 {
		return nil, errNoResponder
	}
	type reply struct {
		response *ocspResponse
		err      error
	}
	replies := make(chan reply, len(responders))
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var faults []error
	for unasked := responders; len(faults) < len(responders); {
		var late <-chan time.Time
		if len(unasked) > 0 {
			responder := unasked[0]
			late = afterShareOfTime(ctx, len(unasked))
			unasked = unasked[1:]
			requests.Go(func() {
				response, err := a.askOne(ctx, responder, leaf, issuer, v)
				replies <- reply{response, err}
			})
		}
		select {
		case <-late:
		case r := <-replies:
			if r.err == nil {
				return r.response, nil
			}
			faults = append(faults, r.err)
		}
	}
	return nil, errors.Join(faults...)
}

// afterShareOfTime returns a channel that fires after one of n equal parts of the time that ctx has left, or nil if ctx
// has no deadline.
func afterShareOfTime(ctx context.Context, n int) <-chan time.Time {
	deadline, limited := ctx.Deadline()
	if !limited {
		return nil
	}
	return time.After(time.Until(deadline) / time.Duration(n))
}

func (a *ocspClient) askOne(
	ctx context.Context, responder string, leaf, issuer *x509.Certificate, v validity,
) (*ocspResponse, error) {
	encodedRequest, err := ocsp.CreateRequest(leaf, issuer, nil)
	if err != nil {
		return nil, err
	}
	raw, err := a.fetch(ctx, strings.TrimSuffix(responder, "/"), encodedRequest)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreachable, err)
	}
	response, err := parseResponse(raw, leaf, issuer)
	if err == nil {
		err = v.check(response, a.clock.Now())
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", responder, err)
	}
	return response, nil
}

// fetch queries one responder. It uses GET, which can be cached, for a short request, and POST for a long one or if GET
// is refused.
func (a *ocspClient) fetch(ctx context.Context, responder string, encodedRequest []byte) ([]byte, error) {
	short := responder + "/" + url.PathEscape(base64.StdEncoding.EncodeToString(encodedRequest))
	if len(short) <= maxGetURL {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, short, nil)
		if err != nil {
			return nil, err
		}
		raw, err := a.do(request)
		if status := (*statusError)(nil); !errors.As(err, &status) {
			return raw, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, responder, bytes.NewReader(encodedRequest))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/ocsp-request")
	return a.do(request)
}

func (a *ocspClient) do(request *http.Request) ([]byte, error) {
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, &statusError{request.URL.Host, response.Status}
	}
	return io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
}

// statusError is an HTTP status other than 200.
type statusError struct{ responder, status string }

func (e *statusError) Error() string { return e.responder + " answers " + e.status }
