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
	failed              // the message is tried again later
	unavailable         // the receiver is down, whatever the message
	gone                // the receiver wants no more messages
)

// result describes one request. It quotes neither the URL nor the body of the response.
type result struct {
	outcome outcome
	label   string // for metrics: the status code, "timeout", "no_connection" or "error"
	reason  string // for logs, findings and dead letters
	// retryAfter is how long an unavailable receiver has asked to be left alone.
	retryAfter time.Duration
}

func resultOfResponse(response *http.Response, now time.Time) result {
	r := result{outcome: failed, label: strconv.Itoa(response.StatusCode)}
	r.reason = strings.TrimSpace("HTTP " + r.label + " " + http.StatusText(response.StatusCode))
	switch status := response.StatusCode; {
	case status/100 == 2:
		r.outcome = accepted
	case status == http.StatusGone:
		r.outcome = gone
	case status == http.StatusTooManyRequests, status == http.StatusBadGateway, status == http.StatusServiceUnavailable:
		r.outcome = unavailable
		r.retryAfter = parseRetryAfter(response.Header.Get("Retry-After"), now)
	}
	return r
}

func resultOfError(err error, connected bool) result {
	// In TLS 1.3, a client learns only after its handshake that its certificate was refused.
	var network *net.OpError
	isTLSAlert := errors.As(err, &network) && network.Op == "remote error"
	switch {
	case !connected || isTLSAlert:
		return result{outcome: unavailable, label: "no_connection", reason: fmt.Sprintf("no connection: %.200v", err)}
	case errors.Is(err, context.DeadlineExceeded):
		return result{outcome: failed, label: "timeout", reason: "no response within the timeout"}
	case network != nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return result{outcome: failed, label: "error", reason: "the connection was closed without a response"}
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
