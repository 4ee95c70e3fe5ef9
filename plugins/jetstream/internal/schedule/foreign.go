package schedule

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/transform"
)

// ackTimeout is how long another stream may take to store a part.
const ackTimeout = 2 * time.Second

// maxResponses is how many responses to one part may wait to be read.
const maxResponses = 16

var errNoAck = errors.New("its stream does not respond")

// publishForeign publishes the parts that transforms have moved from the target to subjects outside the stream, and
// returns the others. Those are stored afterwards, so the schedule stays until every stream has its parts.
func (s *Scheduler) publishForeign(
	ctx context.Context, g contract.Generation, e *Entry, target string, parts []transform.Message,
) (own []transform.Message, err error) {
	foreign := 0
	for _, part := range parts {
		if name := string(part.Subject); name == target || captures(s.stream.Config(), name) {
			own = append(own, part)
			continue
		}
		foreign++
		if foreign <= e.firing.published {
			continue
		}
		to := s.stream.Capturing(string(part.Subject))
		block := s.foreignHeader(e, foreign, part.Header, to)
		m := broker.Outgoing{Subject: part.Subject, Header: block, Body: part.Payload}
		if err := s.publish(ctx, g, m, to); err != nil {
			return nil, fmt.Errorf("publishing a part on %q: %w", part.Subject, err)
		}
		e.firing.published = foreign
	}
	return own, nil
}

// foreignHeader leaves out the scheduler's fields, which another stream would take for a cancellation, and a TTL or
// rollup unless that stream is known to allow it. It adds an ID that is the same in each attempt.
func (s *Scheduler) foreignHeader(e *Entry, part int, block []byte, to *api.StreamConfig) []byte {
	w := header.New(nil)
	w.Copy(block, func(name []byte) bool {
		switch string(name) {
		case wire.HeaderScheduler, wire.HeaderScheduleNext:
			return true
		case wire.HeaderTTL:
			return to == nil || !to.AllowMsgTTL
		case wire.HeaderRollup:
			return to == nil || !to.AllowRollup || to.DenyPurge
		}
		return false
	})
	if !header.Has(block, wire.HeaderMsgID) {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d %d %d %d", s.env.Domain, s.env.Account, s.env.Name,
			s.stream.Engine().Created().UnixNano(), e.seq, e.firing.due.UnixNano(), part))
		w.Add(wire.HeaderMsgID, fmt.Sprintf("scheduled.%x", sum[:16]))
	}
	return w.End()
}

// publish sends a message on the user's behalf. If a stream of the account captures it, publish waits for the ack.
func (s *Scheduler) publish(ctx context.Context, g contract.Generation, m broker.Outgoing, to *api.StreamConfig) error {
	responses := make(chan []byte, maxResponses)
	service, err := s.env.Broker.NewService(broker.ServiceOptions{Name: "schedule", Handle: func(r *broker.Message) {
		select {
		case responses <- bytes.Clone(r.Body()):
		default:
		}
	}})
	if err != nil {
		return err
	}
	defer service.Close()
	contract.ServiceOf(service).SendForOthers()
	if to == nil || to.NoAck {
		return g.Send(service, new(pipeline.WaitPolicy), s.env.Account, []broker.Outgoing{m})
	}
	m.Reply = []byte(wire.InboxPrefix + rand.Text())
	if err := service.Subscribe(s.env.Account, string(m.Reply), ""); err != nil {
		return err
	}
	request := []broker.Outgoing{m}
	if err := g.Send(service, new(pipeline.WaitPolicy), s.env.Account, request); err != nil {
		return err
	}
	if !request[0].Reached {
		return errNoAck
	}
	return s.awaitAck(ctx, responses)
}

// awaitAck skips the responses of subscribers that are no streams.
func (s *Scheduler) awaitAck(ctx context.Context, responses <-chan []byte) error {
	expired, release := s.env.Clock.After(ackTimeout)
	defer release()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-expired:
			return errNoAck
		case body := <-responses:
			var ack struct {
				Stream string
				Error  *api.Error
			}
			if json.Unmarshal(body, &ack) != nil || ack.Stream == "" {
				continue
			}
			if ack.Error != nil {
				return ack.Error
			}
			return nil
		}
	}
}
