package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// A stream has no responder for a moment while its leader changes. Like nats.go, a publish then tries again.
	storeAttempts   = 3
	storeRetryDelay = 250 * time.Millisecond
)

// statusByErrCode has the JetStream errors whose own code does not say what HTTP would.
var statusByErrCode = map[int]int{
	api.ErrStreamMessageExceedsMaximum.Code:     http.StatusRequestEntityTooLarge,
	api.ErrStreamNotMatch.Code:                  http.StatusPreconditionFailed,
	api.ErrStreamWrongLastMsgID.Code:            http.StatusPreconditionFailed,
	api.ErrStreamWrongLastSequence.Code:         http.StatusPreconditionFailed,
	api.ErrStreamWrongLastSequenceConstant.Code: http.StatusPreconditionFailed,

	api.ErrClusterNotAssigned.Code:    http.StatusServiceUnavailable,
	api.ErrClusterNotAvailable.Code:   http.StatusServiceUnavailable,
	api.ErrClusterNotLeader.Code:      http.StatusServiceUnavailable,
	api.ErrStreamOffline.Code:         http.StatusServiceUnavailable,
	api.ErrConsumerOffline.Code:       http.StatusServiceUnavailable,
	api.ErrStreamOfflineReason.Code:   http.StatusServiceUnavailable,
	api.ErrConsumerOfflineReason.Code: http.StatusServiceUnavailable,
}

// decodeResponse decodes a response of JetStream, or returns the error that it holds.
func decodeResponse(m *nats.Msg, to any) error {
	err := api.DecodeResponse(m.Data, to)
	if err == nil {
		return nil
	}
	e, refused := errors.AsType[*api.Error](err)
	if !refused {
		return errNotJetStream
	}
	status := statusByErrCode[e.Code]
	switch {
	case status != 0:
	case api.IsRejection(e.Description), strings.HasPrefix(e.Description, "permissions violation"):
		status = http.StatusForbidden
	case e.Status == http.StatusBadRequest, e.Status == http.StatusForbidden, e.Status == http.StatusNotFound,
		e.Status == http.StatusConflict, e.Status == http.StatusTooManyRequests,
		e.Status == http.StatusServiceUnavailable:
		status = e.Status
	default:
		status = http.StatusBadGateway
	}
	p := failure(status, "%s", e.Description)
	p.ErrCode = e.Code
	return p
}

var errNotJetStream = failure(http.StatusBadGateway, "a subscriber that is not JetStream has responded")

// callAPI sends a request to the JetStream API. body may be nil.
func (c *client) callAPI(ctx context.Context, operation string, body, response any) error {
	m := &nats.Msg{Subject: api.Subject(c.domain, operation)}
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
