package jetstream

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// unackedPerPage is the most messages in a response to CONSUMER.UNACKED.
const unackedPerPage = 256

type unackedRequest struct {
	Seq   uint64 `json:"seq"` // the lowest stream sequence
	Limit int    `json:"limit"`
	Only  string `json:"only"` // a key of unackedSelections
	// AckSubjects asks for the subject that acknowledges each message.
	AckSubjects bool `json:"ack_subjects"`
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
	AckSubject   string    `json:"ack_subject,omitempty"`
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
	served, err := r.consumer()
	if err != nil {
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
		entry := unackedMessage{
			Seq: m.Seq, Deliveries: m.Deliveries, LastDelivery: m.Time.UTC(), State: m.State, Blocks: m.Blocks,
		}
		if body.AckSubjects {
			entry.AckSubject = served.AckSubject(r, m.Seq)
		}
		response.Messages = append(response.Messages, entry)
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
