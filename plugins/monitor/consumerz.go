package monitor

import (
	"cmp"
	"net/url"
	"strconv"
	"time"
)

// consumerz is one page of the consumers of the streams in /streamz. nats-server has no such endpoint.
type consumerz struct {
	pageHead
	Consumers []*consumerRow `json:"consumers"`
}

type consumerRow struct {
	Account      string    `json:"account"`
	Stream       string    `json:"stream"`
	Name         string    `json:"name"`
	Durable      bool      `json:"durable"`
	Push         bool      `json:"push"`
	Filter       string    `json:"filter,omitempty"`
	Pending      uint64    `json:"num_pending"`
	AckPending   int       `json:"num_ack_pending"`
	Redelivered  int       `json:"num_redelivered"`
	Waiting      int       `json:"num_waiting"`
	Deliveries   uint64    `json:"deliveries"`
	AckFloor     uint64    `json:"ack_floor"` // stream sequence
	LastDelivery time.Time `json:"last_delivery,omitzero"`

	MaxDeliver    int           `json:"max_deliver"`
	MaxAckPending int           `json:"max_ack_pending,omitempty"`
	AckWait       time.Duration `json:"ack_wait,omitempty"`
	DeadLetter    string        `json:"dead_letter,omitempty"`
	PausedUntil   time.Time     `json:"paused_until,omitzero"`

	onFollower bool
}

func (c *consumerRow) ledElsewhere() bool { return c.onFollower }

func (c *consumerRow) owner() (account, stream string) { return c.Account, c.Stream }

func (c *consumerRow) searchText() string {
	return c.Name + "\n" + c.Stream + "\n" + c.Account + "\n" + c.Filter
}

var consumerOrders = map[string]func(a, b *consumerRow) int{
	"name":        nil,
	"pending":     func(a, b *consumerRow) int { return cmp.Compare(b.Pending, a.Pending) },
	"ack_pending": func(a, b *consumerRow) int { return cmp.Compare(b.AckPending, a.AckPending) },
	"redelivered": func(a, b *consumerRow) int { return cmp.Compare(b.Redelivered, a.Redelivered) },
}

func consumerRows(streams []StreamStats) (rows []consumerRow) {
	for i := range streams {
		s := &streams[i]
		for j := range s.Consumers {
			c := &s.Consumers[j]
			rows = append(rows, consumerRow{
				Account: s.Account, Stream: s.Name, Name: c.Name, Durable: c.Durable, Push: c.Push, Filter: c.Filter,
				Pending: c.Pending, AckPending: c.AckPending, Redelivered: c.Redelivered, Waiting: c.Waiting,
				Deliveries: c.DeliveredConsumerSeq, AckFloor: c.AckFloorStreamSeq, LastDelivery: c.LastDelivery.UTC(),
				MaxDeliver: c.MaxDeliver, MaxAckPending: c.MaxAckPending, AckWait: c.AckWait, DeadLetter: c.DeadLetter,
				PausedUntil: c.PausedUntil.UTC(),
				onFollower:  s.Follower && s.Leader != "",
			})
		}
	}
	return rows
}

// ConsumerzOptions select a page of /streamz, /consumerz or /transferz, like their query parameters.
type ConsumerzOptions struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	Search  string `json:"search"`
	Sort    string `json:"sort"`
	Offset  int    `json:"offset"`
	Limit   int    `json:"limit"`
	// StreamLeaderOnly leaves out the streams that another server leads.
	StreamLeaderOnly bool `json:"stream_leader_only"`
	// Consumer selects the consumers with exactly this name. It applies only to /consumerz.
	Consumer string `json:"consumer"`
}

// Consumerz returns the document of /consumerz, for encoding as JSON. Internal use: only the server needs it.
func (m *Monitor) Consumerz(o ConsumerzOptions) (any, error) {
	q := o.query()
	q.values.Set("consumer", o.Consumer)
	return answerConsumerz(m, q)
}

func (o ConsumerzOptions) query() *query {
	return &query{values: url.Values{
		"acc": {o.Account}, "stream": {o.Stream}, "search": {o.Search}, "sort": {o.Sort},
		"offset": {strconv.Itoa(o.Offset)}, "limit": {strconv.Itoa(o.Limit)},
		"stream-leader-only": {strconv.FormatBool(o.StreamLeaderOnly)},
	}}
}

func answerConsumerz(m *Monitor, q *query) (any, error) {
	l := parseListing(q, consumerOrders)
	if name := q.text("consumer"); name != "" {
		l.selects = func(c *consumerRow) bool { return c.Name == name }
	}
	if q.err != nil {
		return nil, q.err
	}
	snapshot := m.streams.get(m.envelope())
	head, rows := snapshot.consumers.page(snapshot.envelope, &l)
	return consumerz{head, rows}, snapshot.err
}
