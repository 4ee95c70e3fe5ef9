package delivery

import (
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// feedback records why messages of a source have not been delivered, for its publisher, its observer and the log of
// drops. A count that grows during a delivery tells the publisher what has happened to its message.
type feedback struct {
	from     *profile
	splitter *splitter

	observer        Observer // set during Publisher.PublishObserved
	rejections      int      // messages that egress hooks have rejected
	refusedCommands int      // delegated messages that have been kept from a receiver of commands
}

// acksByProtocol reports whether the publisher's protocol has acknowledgements of its own.
func (fb *feedback) acksByProtocol() bool { return fb.observer != nil || fb.from.isMQTT() }

// reportRejection is reportRefusal for a publish transform. It reports whether the observer will retry the message.
func (fb *feedback) reportRejection(r rejection.Rejection) (retries bool) {
	o := fb.observer
	if collector, ok := o.(*copyCollector); ok {
		o = collector.outer
	}
	c, confirms := o.(Confirmer)
	if !confirms {
		fb.reportRefusal()
		return false
	}
	return c.Rejected(r)
}

func (fb *feedback) reportRefusal() {
	if fb.splitter.current != nil {
		fb.splitter.current.failure = partRejected
	}
	if fb.observer != nil {
		fb.observer.Refused()
	}
}

// reportRefusedCommand counts and logs a delegated message on a subject, which a destination has refused.
func (fb *feedback) reportRefusedCommand(account string, name []byte) {
	fb.refusedCommands++
	fb.from.dispatcher.drops.Report(drops.Command, 1, fb.from.id(), func() string {
		return fmt.Sprintf("%.256q in account %q: a response, delivery or copy cannot become a command, and a "+
			"command that is renamed after it has left its server needs a reply subject", name, account)
	})
}

// reportClosed counts and logs a message on the closed subject of e.
func (fb *feedback) reportClosed(e *matchEntry) {
	a := e.account(fb.from)
	if e.hasMark {
		fb.from.dispatcher.drops.Report(drops.Command, 1, fb.from.id(), func() string {
			return fmt.Sprintf("%.256q in account %q: only a server that knows rights to streams may mark a "+
				"consumer's name, or pass a mark on", e.subject, a.name)
		})
		return
	}
	if !fb.from.isLeaf() || e.scope != nil {
		fb.from.dispatcher.drops.Report(drops.Command, 1, fb.from.id(), func() string {
			return fmt.Sprintf("%.256q in account %q: with client_events, only the server publishes there",
				e.subject, a.name)
		})
		return
	}
	// If both sides have the option, a subscriber on one draws the events of the other. That is no loss.
	logged := a.loggedLeafEvent.Swap(true)
	if !logged {
		fb.from.dispatcher.config.Log.Noticef("Account %q has client_events, so it takes no message on %.256q "+
			"from a leaf node connection. To receive those, map them to another subject", a.name, e.subject)
	}
}

func (fb *feedback) reportCongested(d *destination) {
	t := d.sub.target
	fb.from.dispatcher.drops.Report(drops.NoStall, 1, t.id, func() string {
		return fmt.Sprintf("the subscription to %.256q of connection %d in account %q: it is slow, and "+
			"no_fast_producer_stall is set", d.sub.subject, t.id, d.sub.account.name)
	})
}

// reportAbandoned counts messages that still waited for a transform when the server closed their connection.
func (fb *feedback) reportAbandoned(messages int) {
	fb.from.dispatcher.drops.Report(drops.ConnectionClosed, int64(messages), fb.from.own.id, func() string {
		return fmt.Sprintf("transforms in account %q: connection %d was closed while its messages waited",
			fb.from.account.name, fb.from.own.id)
	})
}
