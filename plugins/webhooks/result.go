package webhooks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const maxRetryAfter = time.Hour

// outcome is what the result of a request means.
type outcome uint8

const (
	accepted    outcome = iota
	refused             // the receiver finds fault with the message, which uses up a delivery
	failed              // any other failure that uses one up
	gone                // the receiver wants no more messages
	ambiguous           // the receiver is down, unless another message succeeds
	unavailable         // the receiver asks for a pause
	unreachable         // the receiver has not seen the message
)

// isOutage reports whether one such outcome shows that the receiver is down.
func (o outcome) isOutage() bool { return o == unavailable || o == unreachable }

// isUndecided reports whether the request is repeated within the same delivery.
func (o outcome) isUndecided() bool { return o == ambiguous || o.isOutage() }

// result describes one request. It quotes neither the URL nor the body of the response.
type result struct {
	outcome outcome
	label   string // for metrics: the status code, "timeout", "no_connection" or "error"
	reason  string // for logs, findings and dead letters
	// retryAfter is the wait that the receiver has asked for.
	retryAfter time.Duration
}

func resultOfResponse(response *http.Response, now time.Time) result {
	r := result{outcome: outcomeOfStatus(response.StatusCode), label: strconv.Itoa(response.StatusCode)}
	r.reason = strings.TrimSpace("HTTP " + r.label + " " + http.StatusText(response.StatusCode))
	if r.outcome != accepted {
		r.retryAfter = parseRetryAfter(response.Header.Get("Retry-After"), now)
	}
	return r
}

func outcomeOfStatus(status int) outcome {
	if status/100 == 2 {
		return accepted
	}
	switch status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge:
		return refused
	case http.StatusGone:
		return gone
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		return ambiguous
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return unavailable
	}
	return failed
}

const timeoutReason = "no response within the timeout"

func resultOfError(err error, connected bool) result {
	// In TLS 1.3, a client learns only after its handshake that its certificate was refused.
	var network *net.OpError
	isTLSAlert := errors.As(err, &network) && network.Op == "remote error"
	switch {
	case !connected || isTLSAlert:
		return result{outcome: unreachable, label: "no_connection", reason: fmt.Sprintf("no connection: %.200v", err)}
	case errors.Is(err, context.DeadlineExceeded):
		return result{outcome: failed, label: "timeout", reason: timeoutReason}
	case network != nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return result{outcome: ambiguous, label: "error", reason: "the connection was closed without a response"}
	}
	// err may quote the response, and that may echo the request with its URL and credentials.
	return result{outcome: failed, label: "error", reason: "no valid HTTP response"}
}

// parseRetryAfter reads seconds or a date, and returns 0 for anything else.
func parseRetryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	if date, err := http.ParseTime(text); err == nil {
		return min(max(date.Sub(now), 0), maxRetryAfter)
	}
	return 0
}
