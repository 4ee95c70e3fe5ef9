package jetstream

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// unackedPerPage is the most messages in a response to CONSUMER.UNACKED.
const unackedPerPage = 256

type unackedRequest struct {
	Seq   uint64 `json:"seq"` // the lowest stream sequence
	Limit int    `json:"limit"`
	Only  string `json:"only"` // a key of unackedSelections
}

type unackedResponse struct {
	api.Response
	Messages api.List[unackedMessage] `json:"messages"`
	Next     uint64                   `json:"next_seq,omitempty"` // where the next page starts
}

type unackedMessage struct {
	Seq          uint64    `json:"stream_seq"`
	Deliveries   int       `json:"deliveries"`
	LastDelivery time.Time `json:"last_delivery"`
	State        string    `json:"state"`
	Blocks       int       `json:"blocks,omitempty"`
}

var unackedSelections = map[string]func(engine.DeliveryStatus) bool{
	"":            func(engine.DeliveryStatus) bool { return true },
	"redelivered": func(m engine.DeliveryStatus) bool { return m.Deliveries > 1 },
	"blocking":    func(m engine.DeliveryStatus) bool { return m.Blocks > 0 },
}

// listUnacked handles CONSUMER.UNACKED, which nats-server does not have. It reveals no part of a message.
func (r *request) listUnacked(response *unackedResponse) error {
	var body unackedRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	selects := unackedSelections[body.Only]
	if selects == nil {
		return api.ErrInvalidJSON.With(fmt.Errorf("only is redelivered or blocking, not %.40q", body.Only))
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if _, err := r.consumer(); err != nil {
		return err
	}
	c := s.engine.Consumer(r.arg(1))
	if c == nil {
		return api.ErrConsumerNotFound
	}
	limit := pageLimit(body.Limit, unackedPerPage)
	found := c.Unacked(body.Seq, limit+1, selects)
	if len(found) > limit {
		response.Next = found[limit].Seq
		found = found[:limit]
	}
	for _, m := range found {
		response.Messages = append(response.Messages, unackedMessage{
			Seq: m.Seq, Deliveries: m.Deliveries, LastDelivery: m.Time.UTC(), State: m.State, Blocks: m.Blocks,
		})
	}
	return nil
}

// pageLimit returns the requested size of a page, or the largest if it is missing or too high.
func pageLimit(requested, largest int) int {
	if requested <= 0 {
		return largest
	}
	return min(requested, largest)
}
