package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// answered deals with an answer to flow control. With the ack policy for that, it says up to which message the client is done. It runs on
// the goroutine of the stream's service.
func (c *consumer) answered(m *broker.Message) {
	c.used.Store(c.stream.now())
	if c.config.Load().AckPolicy == api.AckFlowControl {
		delivery, _ := headerValue(m.Header(), headerLastConsumer)
		last, _ := headerValue(m.Header(), headerLastStream)
		if seq := parseSequence(last); len(last) > 0 && seq != 0 {
			c.engine.Settle(engine.Answer{Seq: seq, Position: parseSequence(delivery)}, nil)
		}
	}
	subject := string(m.Subject)
	c.do(func() { c.push.answered(subject) })
}
