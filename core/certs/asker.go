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

	"github.com/trellismq/trellis/core/clock"
	"golang.org/x/crypto/ocsp"
)

const (
	// longestQuestion in a URL; responders need not take a longer one.
	longestQuestion = 255
	// longestAnswer in bytes; usual ones have a few hundred.
	longestAnswer = 1 << 20
)

var (
	errNoResponder = errors.New("no available OCSP responders: neither the certificate nor the configuration names one")
	errUnreachable = errors.New("no OCSP responder replied")
)

// asker asks responders over HTTP. Safe for concurrent use.
type asker struct {
	client *http.Client
	clock  clock.Clock
}

func newAsker(c clock.Clock) *asker {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableKeepAlives = true // questions are hours apart
	return &asker{client: &http.Client{Transport: transport}, clock: c}
}

// ask asks responders one after the other until one gives an answer with
// authority that holds now, whatever it says. The error wraps errUnreachable when
// none answered at all.
func (a *asker) ask(ctx context.Context, responders []string, leaf, issuer *x509.Certificate, v validity) (*answer, error) {
	if len(responders) == 0 {
		return nil, errNoResponder
	}
	question, err := ocsp.CreateRequest(leaf, issuer, nil)
	if err != nil {
		return nil, err
	}
	var faults []error
	for _, responder := range responders {
		raw, err := a.fetch(ctx, strings.TrimSuffix(responder, "/"), question)
		if err != nil {
			faults = append(faults, fmt.Errorf("%w: %w", errUnreachable, err))
			continue
		}
		answer, err := readAnswer(raw, leaf, issuer)
		if err == nil {
			err = v.check(answer, a.clock.Now())
		}
		if err == nil {
			return answer, nil
		}
		faults = append(faults, fmt.Errorf("%s: %w", responder, err))
	}
	return nil, errors.Join(faults...)
}

// fetch asks one responder: in the URL if the question is short, as caches like
// it, and in a body if it is long or that was not understood.
func (a *asker) fetch(ctx context.Context, responder string, question []byte) ([]byte, error) {
	short := responder + "/" + url.PathEscape(base64.StdEncoding.EncodeToString(question))
	if len(short) <= longestQuestion {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, short, nil)
		if err != nil {
			return nil, err
		}
		raw, err := a.do(request)
		if status := (*statusError)(nil); !errors.As(err, &status) {
			return raw, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, responder, bytes.NewReader(question))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/ocsp-request")
	return a.do(request)
}

func (a *asker) do(request *http.Request) ([]byte, error) {
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, &statusError{request.URL.Host, response.Status}
	}
	return io.ReadAll(io.LimitReader(response.Body, longestAnswer))
}

// statusError is an answer in HTTP that is none.
type statusError struct{ responder, status string }

func (e *statusError) Error() string { return e.responder + " answers " + e.status }
