package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/dropack"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/sdk/transform"
)

// acknowledgedDrop is the outcome of a message that a transform with on_drop: ack has dropped. It passes the engine as
// a refusal, so that all publish acks stay in order.
type acknowledgedDrop struct{ by string }

func (d acknowledgedDrop) Error() string { return "dropped by " + d.by }

// answerDrop responds to a published message of which the ingest transforms have left nothing, or warns that it does
// not.
func (p *publisher) answerDrop(q *queuedPublish, original *transform.Message) {
	s := p.stream
	isCopy := forward.IsCopy(original.Header) // its consumer takes any acknowledgement for a stored copy
	awaitsAck := len(q.reply) > 0 && !s.Config().NoAck
	answered := awaitsAck && !isCopy && q.drop.Kind == pipeline.AnsweredDrop
	answered = answered || awaitsAck && q.drop.By != nil && mqttcopy.AwaitsCapture(q.reply)
	switch {
	case q.collected: // other streams may have stored parts, so the collecting server chooses the response
		outcome := broker.Outgoing{Subject: q.reply, Header: []byte(split.NoAck)}
		if answered {
			outcome.Body = s.dropAcks().Answer(q.drop.By.Name, original)
		} else if awaitsAck {
			outcome.Body = []byte(split.NoAnswer)
		}
		s.Send(s.service, []broker.Outgoing{outcome})
	case isCopy && len(q.reply) > 0:
		p.add(&broker.Message{Subject: original.Subject, Reply: q.reply}, forward.DroppedBy("an ingest transform"))
	case answered:
		p.addAnsweredDrop(q, *original)
	case awaitsAck && q.drop.Kind == pipeline.SilentDrop:
		transforms := contract.Of(s.Broker).Transforms()
		if !transforms.WarnedOfDrop(q.drop.By) && p.hasReceiver(broker.Outgoing{Subject: q.reply}) {
			transforms.WarnOfSilentDrop(q.drop.By, s.Account, s.Name)
		}
	}
}

// addAnsweredDrop adds a message to the write batch that only carries the answer for a dropped one.
func (p *publisher) addAnsweredDrop(q *queuedPublish, dropped transform.Message) {
	dropped.Reply = batch.JoinImportedReply(q.reply, dropped.Header)
	var outcome error = acknowledgedDrop{q.drop.By.Name}
	if r, refused := p.stream.dropAcks().Refusal(q.drop.By.Name, &dropped); refused {
		outcome = r
	}
	p.add(&broker.Message{Subject: dropped.Subject, Reply: dropped.Reply}, outcome)
}

func (s *stream) dropAcks() dropack.Stream { return dropack.Stream{Name: s.Name, Domain: s.Domain} }

// ackingStream is the [dropack.Directory] for publish transforms.
func (js *JetStream) ackingStream(account string, name []byte) dropack.Stream {
	if !subject.ValidPublish(name) { // it would be taken for a pattern
		return dropack.Stream{}
	}
	var config *api.StreamConfig
	if js.cluster != nil {
		config = js.cluster.capturing(account, string(name))
	} else if a := js.account(account); a != nil {
		config = a.capturing(string(name))
	}
	if config == nil || config.NoAck {
		return dropack.Stream{}
	}
	return dropack.Stream{Name: config.Name, Domain: js.Domain}
}
