package httpapi

import (
	"errors"
	"net/http"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// isOutage reports whether the same request for events may succeed later.
func isOutage(err error) bool {
	if err == nil {
		return false
	}
	p := problemOf(err)
	// The limit of consumers passes when other readers leave, or when the consumers of a crashed server expire.
	atLimit := p.Status == http.StatusTooManyRequests || p.ErrCode == api.ErrMaximumConsumersLimit.Code
	return p.Status >= http.StatusInternalServerError || atLimit
}

// isEventSource reports whether the caller reconnects when a response ends, and gives up after any status but 200.
func (c *call) isEventSource() bool {
	wantsEvents := strings.Contains(c.r.Header.Get("Accept"), "text/event-stream")
	reconnects := c.lastEventID() != "" || c.r.Header.Get("Cache-Control") == "no-cache"
	return c.r.Method == http.MethodGet && wantsEvents && reconnects
}

// retryableForEventSource returns err, unless the caller is an EventSource that can recover from it by trying again.
// That gets the error as its only event. A proxy would take a closed connection for a failure of the server.
func (c *call) retryableForEventSource(err error) error {
	recoverable := isOutage(err) || errors.Is(err, errReplaced)
	if !recoverable || !c.isEventSource() {
		return err
	}
	c.newEventStream().end(err)
	return nil
}
