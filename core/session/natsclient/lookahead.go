package natsclient

import (
	"iter"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/subject"
)

// Upcoming implements [session.Lookahead].
func (c *codec) Upcoming() iter.Seq[session.Step] {
	return func(yield func(session.Step) bool) {
		var op protocol.Op
		for rest, more := c.input[min(c.parsed, len(c.input)):], true; more; {
			size, err := c.parser.Next(rest, &op)
			if err != nil || size == 0 || op.Kind == protocol.Connect { // Decode deals with those
				return
			}
			rest = rest[size:]
			switch op.Kind {
			case protocol.Pub, protocol.HPub:
				more = yield(session.PublishStep(op.Subject))
			case protocol.Sub:
				more = yield(session.SubscribeStep(subject.View(op.Subject), "", subject.View(op.Queue)))
			}
		}
	}
}
