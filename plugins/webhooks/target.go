package webhooks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/trellismq/trellis/sdk/httpclient"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

const (
	// maxResponse bounds the header of a response, and how much of its body is read to keep the connection.
	maxResponse = 64 << 10
	// idleTimeout is how long an unused connection is kept.
	idleTimeout = 30 * time.Second
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// target is a receiver, with the settings that a reload can change for a running endpoint. It is immutable.
type target struct {
	settings    *option.Settings
	template    *http.Request // has the URL and the configured headers
	signers     []*standardwebhooks.Webhook
	timeout     time.Duration
	concurrency int
	retry       []time.Duration
	transport   *httpclient.Transport // unlike a client, it follows no redirect, and its errors lack the URL
}

func newTarget(s *option.Settings, dial dialFunc) (*target, error) {
	t := &target{settings: s, timeout: timeoutOption.Get(s), concurrency: int(concurrencyOption.Get(s))}
	if err := errors.Join(t.readRequest(), t.readSecrets(), t.readRetry(), t.makeTransport(dial)); err != nil {
		return nil, fmt.Errorf("webhook endpoint %q: %w", nameOption.Get(s), err)
	}
	return t, nil
}

func (t *target) readRequest() error {
	u, err := url.Parse(urlOption.Get(t.settings))
	if err != nil {
		return errors.New("url is invalid") // err quotes it
	}
	// The empty key is not sent. It lets net/http repeat a request on a new connection if a kept one has been closed.
	header := http.Header{"User-Agent": {"Trellis"}, "Idempotency-Key": nil}
	t.template = &http.Request{Method: http.MethodPost, URL: u, Header: header}
	for name, value := range headersOption.Get(t.settings) {
		header[http.CanonicalHeaderKey(name)] = nil // suppresses a default in that spelling
		header[name] = []string{value}
	}
	if u.User != nil {
		password, _ := u.User.Password()
		t.template.SetBasicAuth(u.User.Username(), password)
	}
	return nil
}

func (t *target) readSecrets() error {
	for _, secret := range secretsOption.Get(t.settings) {
		signer, err := standardwebhooks.NewWebhook(secret)
		if err != nil {
			return err
		}
		t.signers = append(t.signers, signer)
	}
	return nil
}

func (t *target) readRetry() error {
	for _, text := range retryOption.Get(t.settings) {
		delay, err := time.ParseDuration(text)
		if err != nil {
			return err
		}
		t.retry = append(t.retry, delay)
	}
	return nil
}

func (t *target) makeTransport(dial dialFunc) (err error) {
	t.transport, err = httpclient.NewTransport(&http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, t.timeout) // the request's deadline does not reach a dial
			defer cancel()
			return dial(ctx, network, address)
		},
		TLSHandshakeTimeout: t.timeout, DisableCompression: true,
		MaxIdleConnsPerHost: t.concurrency, IdleConnTimeout: idleTimeout, MaxResponseHeaderBytes: maxResponse,
	}, tlsoption.FilesOf(t.settings))
	return err
}

// retryDelay returns the wait after a message's failed delivery, counted from 1.
func (t *target) retryDelay(delivery uint64) time.Duration {
	return jitter(t.retry[min(max(delivery, 1), uint64(len(t.retry)))-1])
}

// jitter adds up to a tenth.
func jitter(d time.Duration) time.Duration { return d + rand.N(d/10+1) }

// post sends one request. ctx ends it before the timeout.
func (t *target) post(ctx context.Context, e event) result {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	var connected atomic.Bool
	request, err := t.newRequest(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}), e)
	if err != nil {
		return resultOfError(err, true)
	}
	response, err := t.transport.RoundTrip(request)
	if err != nil {
		return resultOfError(err, connected.Load())
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols { // whose body is the connection, without a deadline
		_, _ = io.CopyN(io.Discard, response.Body, maxResponse) // only the status counts
	}
	return resultOfResponse(response, time.Now())
}

func (t *target) newRequest(ctx context.Context, e event) (*http.Request, error) {
	now := time.Now()
	signatures := make([]string, len(t.signers))
	for i, signer := range t.signers {
		signature, err := signer.Sign(e.id, now, e.Data)
		if err != nil {
			return nil, err
		}
		signatures[i] = signature
	}
	r := t.template.WithContext(ctx)
	r.Header = e.header()
	maps.Copy(r.Header, t.template.Header)
	r.Header[timestampHeader] = []string{strconv.FormatInt(now.Unix(), 10)}
	r.Header[signatureHeader] = []string{strings.Join(signatures, " ")}
	if len(e.Data) > 0 {
		r.ContentLength = int64(len(e.Data))
		r.Body = io.NopCloser(bytes.NewReader(e.Data))
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(e.Data)), nil }
	}
	return r, nil
}
