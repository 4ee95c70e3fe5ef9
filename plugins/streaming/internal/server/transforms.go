package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxQueuedPublishes is the number of publishes at which the transforms run, even within a batch of requests.
const maxQueuedPublishes = 256

// queuedPublish is a valid publish request that waits for the publish and ingest transforms.
type queuedPublish struct {
	guid, replyTo []byte
	clientID      string
	connection    uint64              // that sent the request, or 0
	messages      []transform.Message // what it has become so far; the subject of each is its channel
	refusal       error
}

// runsHook reports whether this server runs the transforms of a hook for a channel. The stream of a bridged channel
// runs ingest, and the NATS server runs the others for a bridge that is its client.
func (s *service) runsHook(hook transform.Hooks, name []byte) bool {
	if s.Transforms == nil || !s.Transforms.Applies(hook, name) {
		return false
	}
	return s.Bridge[string(name)] == "" || hook != transform.OnIngest && !s.BridgeIsClient
}

// needsTransformsLocked reports whether a publish must be queued, for its own transforms or to keep the order.
func (s *service) needsTransformsLocked(name []byte) bool {
	return len(s.intake.queued) > 0 || s.runsHook(transform.OnPublish, name) || s.runsHook(transform.OnIngest, name)
}

func (s *service) queueLocked(p *wire.Publish, clientID string, request *natsconn.Message) {
	m := transform.Message{Subject: bytes.Clone(p.Channel), Reply: bytes.Clone(p.Reply), Payload: bytes.Clone(p.Data)}
	s.intake.queued = append(s.intake.queued, queuedPublish{
		guid: bytes.Clone(p.GUID), replyTo: bytes.Clone(request.Reply), connection: request.Connection,
		clientID: clientID, messages: []transform.Message{m},
	})
	if len(s.intake.queued) == maxQueuedPublishes {
		s.transformQueuedLocked()
	}
}

// transformQueuedLocked passes the queued publishes through the transforms, and adds the results to their channels.
// Other requests wait meanwhile.
func (s *service) transformQueuedLocked() {
	queued := s.intake.queued
	s.intake.queued = nil
	s.runHook(s.ctx, transform.OnPublish, queued)
	s.runHook(s.ctx, transform.OnIngest, queued)
	for i := range queued {
		q := &queued[i]
		if q.refusal == nil {
			q.refusal = s.addTransformedLocked(q)
		}
		if q.refusal != nil || len(q.messages) == 0 { // the publisher does not learn of a drop
			ack := &pb.PubAck{Guid: string(q.guid), Error: channel.PublishErrorText(q.refusal)}
			reply(s.shared.Conn, string(q.replyTo), ack)
		}
	}
}

// runHook replaces the messages of publishes with what the transforms at a hook make of them.
func (s *service) runHook(ctx context.Context, hook transform.Hooks, queued []queuedPublish) {
	var batch []transform.Message
	var owners []*queuedPublish // by index in batch
	var connections []uint64    // likewise
	for i := range queued {
		q := &queued[i]
		if q.refusal != nil {
			continue
		}
		var exempt []transform.Message // a channel's messages are all exempt or none, so each keeps its order
		for _, m := range q.messages {
			if s.runsHook(hook, m.Subject) {
				batch = append(batch, m)
				owners = append(owners, q)
				connections = append(connections, q.connection)
			} else {
				exempt = append(exempt, m)
			}
		}
		q.messages = exempt
	}
	if len(batch) == 0 {
		return
	}
	err := s.Transforms.Run(ctx, hook, batch, connections, func(n int, result channel.Transformed) {
		q := owners[n]
		if result.Refusal != nil {
			q.refusal = fmt.Errorf("stan: %w", result.Refusal)
		}
		for _, m := range result.Messages {
			if hook == transform.OnIngest { // the channel is already chosen
				m.Subject = batch[n].Subject
			}
			q.messages = append(q.messages, transform.Message{
				Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), Payload: bytes.Clone(m.Payload),
			})
		}
	})
	if err != nil {
		for _, q := range owners {
			q.refusal = fmt.Errorf("stan: %w", err)
		}
	}
}

// addTransformedLocked adds all messages of a publish to their channels, or none. They get one acknowledgement.
func (s *service) addTransformedLocked(q *queuedPublish) error {
	entries := make([]*channelEntry, len(q.messages))
	for i, m := range q.messages {
		name := string(m.Subject)
		if !limits.ValidName(name) || !s.serves(name) {
			return errors.New("stan: a transform has sent the message to a channel that this server cannot have")
		}
		var err error
		if entries[i], err = s.channelLocked(name); err != nil {
			return err
		}
		if err := s.checkBacklog(entries[i]); err != nil {
			return err
		}
	}
	split := channel.NewSplit(len(q.messages), q.replyTo)
	for i, m := range q.messages {
		p := wire.Publish{GUID: q.guid, Channel: m.Subject, Reply: m.Reply, Data: m.Payload}
		if len(q.messages) == 1 {
			s.addLocked(entries[i], &p, q.clientID, q.replyTo)
			break
		}
		first := entries[i].AddPart(&p, q.clientID, split)
		if first {
			s.intake.open = append(s.intake.open, entries[i].Channel)
		}
	}
	return nil
}
