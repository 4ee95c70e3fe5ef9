package monitor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
)

// ConnSort is the order of connections; empty means by ID (monitoring, sort values).
type ConnSort string

// order compares two connections at a moment.
type order func(a, b *broker.Connection, now time.Time) int

// descending orders by a value, highest first.
func descending[T cmp.Ordered](of func(c *broker.Connection) T) order {
	return func(a, b *broker.Connection, _ time.Time) int { return cmp.Compare(of(b), of(a)) }
}

func byID(a, b *broker.Connection, _ time.Time) int { return cmp.Compare(a.ID, b.ID) }

// orders holds the valid sort orders.
var orders = map[ConnSort]order{
	"": byID, "cid": byID, "start": byID,
	"subs":       descending(func(c *broker.Connection) int { return c.Subscriptions }),
	"pending":    descending(func(c *broker.Connection) int64 { return c.Pending }),
	"msgs_to":    descending(func(c *broker.Connection) int64 { return c.Out.Messages }),
	"msgs_from":  descending(func(c *broker.Connection) int64 { return c.In.Messages }),
	"bytes_to":   descending(func(c *broker.Connection) int64 { return c.Out.Bytes }),
	"bytes_from": descending(func(c *broker.Connection) int64 { return c.In.Bytes }),
	"rtt":        descending(func(c *broker.Connection) time.Duration { return c.RTT }),
	"last":       func(a, b *broker.Connection, _ time.Time) int { return b.LastActivity.Compare(a.LastActivity) },
	"idle":       func(a, b *broker.Connection, now time.Time) int { return cmp.Compare(idled(b, now), idled(a, now)) },
	"uptime": func(a, b *broker.Connection, now time.Time) int {
		return cmp.Compare(lasted(a, now), lasted(b, now))
	},
	"stop": func(a, b *broker.Connection, _ time.Time) int { return b.Stop.Compare(a.Stop) },
	"reason": func(a, b *broker.Connection, _ time.Time) int {
		return strings.Compare(string(a.Reason), string(b.Reason))
	},
}

func (s ConnSort) valid() bool { return orders[s] != nil }

// byNumber reports whether the order is by ID alone.
func (s ConnSort) byNumber() bool { return s == "" || s == "cid" || s == "start" }

// needsClosed reports whether the order applies only to closed connections.
func (s ConnSort) needsClosed() bool { return s == "stop" || s == "reason" }

// sort orders connections, with ties broken by ID.
func (s ConnSort) sort(list []*broker.Connection, now time.Time) {
	compare := orders[s]
	pacer := newPacer(perComparison)
	slices.SortFunc(list, func(a, b *broker.Connection) int {
		pacer.step()
		return cmp.Or(compare(a, b, now), byID(a, b, now))
	})
}
