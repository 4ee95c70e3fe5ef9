package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// A stream has no responder for a moment while its leader changes. Like nats.go, a publish then tries again.
	storeAttempts   = 3
	storeRetryDelay = 250 * time.Millisecond
)

// statusByErrCode has the JetStream errors whose own code does not say what HTTP would.
var statusByErrCode = map[int]int{
	10054: http.StatusRequestEntityTooLarge, // the stream's max_msg_size
	10060: http.StatusPreconditionFailed,    // the expected stream
	10070: http.StatusPreconditionFailed,    // the expected message ID
	10071: http.StatusPreconditionFailed,    // the expected sequence
	10164: http.StatusPreconditionFailed,    // the same, while another write is being replicated

	10007: http.StatusServiceUnavailable, // the server has no assignment yet
	10008: http.StatusServiceUnavailable, // there is no leader, or the outcome is unknown
	10009: http.StatusServiceUnavailable, // the server is not the leader
	10118: http.StatusServiceUnavailable, // the stream is offline
	10119: http.StatusServiceUnavailable, // the consumer is offline
	10194: http.StatusServiceUnavailable, // the stream is offline, with a reason
	10195: http.StatusServiceUnavailable, // the consumer is offline, with a reason
}

// decodeResponse decodes a response of JetStream, or returns the error that it holds.
func decodeResponse(m *nats.Msg, to any) error {
	var head struct {
		Error *struct {
			Code        int    `json:"code"`
			ErrCode     int    `json:"err_code"`
			Description string `json:"description"`
		} `json:"error"`
	}
	if err := errors.Join(json.Unmarshal(m.Data, &head), json.Unmarshal(m.Data, to)); err != nil {
		return errNotJetStream
	}
	e := head.Error
	if e == nil {
		return nil
	}
	status := statusByErrCode[e.ErrCode]
	switch {
	case status != 0:
	case isRejection(e.Description):
		status = http.StatusForbidden
	case e.Code == http.StatusBadRequest, e.Code == http.StatusNotFound, e.Code == http.StatusConflict,
		e.Code == http.StatusTooManyRequests, e.Code == http.StatusServiceUnavailable:
		status = e.Code
	default:
		status = http.StatusBadGateway
	}
	p := failure(status, "%s", e.Description)
	p.ErrCode = e.ErrCode
	return p
}

var errNotJetStream = failure(http.StatusBadGateway, "a subscriber that is not JetStream has responded")

// apiSubject returns the subject of an operation of the JetStream API, in the caller's domain.
func (c *client) apiSubject(operation string) string {
	if c.domain == "" {
		return "$JS.API." + operation
	}
	return "$JS." + c.domain + ".API." + operation
}

// callAPI sends a request to the JetStream API. body may be nil.
func (c *client) callAPI(ctx context.Context, operation string, body, response any) error {
	m := &nats.Msg{Subject: c.apiSubject(operation)}
	if body != nil {
		m.Data = encode(body)
	}
	received, err := c.request(ctx, m)
	if errors.Is(err, errNoResponders) {
		return failure(http.StatusServiceUnavailable, "JetStream is not available to this account, in this domain")
	}
	if err != nil {
		return err
	}
	return decodeResponse(received, response)
}

// ack is a stream's acknowledgement of a message.
type ack struct {
	Stream   string `json:"stream"`
	Sequence uint64 `json:"seq"`
	document []byte
}

// store publishes a message, and returns when a stream has stored it.
func (c *client) store(ctx context.Context, m *nats.Msg) (ack, error) {
	response, err := c.request(ctx, m)
	for attempt := 1; errors.Is(err, errNoResponders); attempt++ {
		if attempt == storeAttempts || !sleep(ctx, storeRetryDelay) {
			return ack{}, failure(http.StatusServiceUnavailable, "no stream is available for the subject %q", m.Subject)
		}
		response, err = c.request(ctx, m)
	}
	if err != nil {
		return ack{}, err
	}
	a := ack{document: response.Data}
	if err := decodeResponse(response, &a); err != nil {
		return ack{}, err
	}
	if a.Stream == "" {
		return ack{}, errNotJetStream
	}
	return a, nil
}

// sleep waits, and reports false if ctx has ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
