package monitor

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/session"
)

// connFilter holds the parameters of /connz that nats-server does not have. Unlike its filters, they reduce the total.
type connFilter struct {
	protocol string // nats, websocket, mqtt or leafnode; empty for all
	search   string // in lower case
	slow     bool
}

func parseConnFilter(q *query) connFilter {
	f := connFilter{protocol: q.text("type"), search: strings.ToLower(q.text("search")), slow: q.flag("slow")}
	if err := f.check(); err != nil {
		q.fail("%v", err)
	}
	return f
}

func (f *connFilter) check() error {
	switch f.protocol {
	case "", "nats", "websocket", "mqtt", "leafnode":
		return nil
	}
	return fmt.Errorf("invalid connection type: %s; use nats, websocket, mqtt or leafnode", f.protocol)
}

func (f *connFilter) matches(c *broker.Connection) bool {
	protocol := protocolOf(c.Type)
	if c.Kind == broker.KindLeaf {
		protocol = "leafnode"
	}
	if f.protocol != "" && f.protocol != protocol || f.slow && !isSlow(c) {
		return false
	}
	return containsFold(f.search, c.Name, c.User, accountOf(c)) || containsFold(f.search, c.Remote.String())
}

// isSlow reports whether a connection has unsent output, or was closed as a slow consumer.
func isSlow(c *broker.Connection) bool {
	if c.IsOpen() {
		return c.Pending > 0
	}
	reason := session.Reason(c.Reason)
	return reason == session.SlowPending || reason == session.SlowDeadline
}
