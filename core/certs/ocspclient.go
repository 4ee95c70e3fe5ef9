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

// ask tries responders in order until one returns an authentic, current response, whatever its status. The error wraps
// errUnreachable if none responded at all.
func (a *ocspClient) ask(
	ctx context.Context, responders []string, leaf, issuer *x509.Certificate, v validity,
) (*ocspResponse, error) {
	if len(responders) == 0 {
		return nil, errNoResponder
	}
	encodedRequest, err := ocsp.CreateRequest(leaf, issuer, nil)
	if err != nil {
		return nil, err
	}
	var faults []error
	for i, responder := range responders {
		share, cancel := withShareOfTime(ctx, len(responders)-i)
		raw, err := a.fetch(share, strings.TrimSuffix(responder, "/"), encodedRequest)
		cancel()
		if err != nil {
			faults = append(faults, fmt.Errorf("%w: %w", errUnreachable, err))
			continue
		}
		ocspResponse, err := parseResponse(raw, leaf, issuer)
		if err == nil {
			err = v.check(ocspResponse, a.clock.Now())
		}
		if err == nil {
			return ocspResponse, nil
		}
		faults = append(faults, fmt.Errorf("%s: %w", responder, err))
	}
	return nil, errors.Join(faults...)
}

// withShareOfTime returns a context with one of n equal parts of the time that ctx has left, so that a silent responder
// leaves time for the next ones.
func withShareOfTime(ctx context.Context, n int) (context.Context, context.CancelFunc) {
	deadline, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)/time.Duration(n))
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
