package delivery

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

// reportAt says why nothing is left of the message after the hook h and those before it.
func (it *egressItem) reportAt(h *egressHook) *withheld.Report {
	report := it.rejectionAt(h)
	if o := it.obstacleAt(h); o.Kind != pipeline.NoObstacle {
		report = withheld.NewRejection(o.By, o.Reason, true)
		report.Detail = withheld.DetailOf(o.Kind)
	}
	report.Size = it.message.deliverySize()
	return &report
}

// rejectionAt returns the report for a rejection by h or a hook before it. Without one, it is that for a drop.
func (it *egressItem) rejectionAt(h *egressHook) withheld.Report {
	report := withheld.Report{Cause: withheld.Dropped}
	for ; h != nil; h = h.previous {
		o := &it.outputs[h.index]
		for n := o.first; n < o.first+o.count; n++ {
			r, rejected := o.run.Rejection(n)
			if !rejected || report.Cause == withheld.Failed {
				continue
			}
			report = withheld.NewRejection(r.By, r.Reason, o.run.Failed(n))
			if report.Cause == withheld.Rejected && o.run.RejectedForSubscriber(n) {
				report.Detail = withheld.ForThisUser
			}
		}
	}
	return report
}

// obstacleAt returns what has stopped the message, or a part of it, without judging it at h or a hook before it.
func (it *egressItem) obstacleAt(h *egressHook) (worst pipeline.Obstacle) {
	for ; h != nil; h = h.previous {
		o := &it.outputs[h.index]
		for n := o.first; n < o.first+o.count; n++ {
			if obstacle := o.run.Obstacle(n); obstacle.Kind > worst.Kind {
				worst = obstacle
			}
		}
	}
	return worst
}

// withholds says why d gets none of the n messages that its hooks made of a consumer's delivery, or returns nil. One
// acknowledgement covers them all, so none may be missing.
func (eg *egress) withholds(d *destination, it *egressItem, n int) *withheld.Report {
	report := it.reportAt(d.hook)
	switch {
	case n == 0 || report.Cause != withheld.Dropped:
		report.Reader = withheld.ReaderAt(eg.from.dispatcher.config.ServerName, d.hook.chain.HookPoint)
		return report
	case n > 1 && (d.sub.target.service != nil || d.sub.target.peer != nil && isMirrorInbox(d.hook.local)):
		eg.from.dispatcher.config.Log.Errorf("A mirror or source in account %q cannot copy the message on %q, "+
			"which a transform on its way has split: use a source, and split on ingest",
			d.sub.account.name, it.storedSubject())
		report.Cause = withheld.Failed
		return report
	}
	return nil
}

// reportWithheld tells consumers of the deliveries in a batch that hooks have kept from all receivers on this server.
func (eg *egress) reportWithheld(items []egressItem) {
	var reporter *Source // unlike a route's source, it reaches the server that the deliveries come from
	a := eg.from.account
	for i := range items {
		it := &items[i]
		if it.withheld == nil || it.reached {
			continue
		}
		if reporter == nil {
			reporter = newServiceSource(eg.from.dispatcher, a)
			defer reporter.Close()
		}
		reporter.publishReport(it.message.Reply, it.withheld)
	}
}

// reportDenial tells a consumer of a delivery that deny lists have kept from all receivers on this server.
func (eg *egress) reportDenial(ack []byte, report *withheld.Report) {
	reporter := newServiceSource(eg.from.dispatcher, eg.from.account)
	defer reporter.Close()
	reporter.publishReport(ack, report)
}

// publishReport sends a report to the consumer of an ack subject.
func (s *Source) publishReport(ack []byte, report *withheld.Report) {
	a := s.from.account
	block, body := report.Encode()
	s.Publish(new(BuildMessage(nil, a.name, ack, nil, block, body)))
	if !a.takesAcks(ack) {
		to := slices.Concat(ack, []byte(withheld.Suffix))
		s.Publish(new(BuildMessage(nil, a.name, to, nil, block, body)))
	}
}

// takesAcks reports whether a consumer is known to listen on an ack subject. An import on another server can hide it.
func (a *Account) takesAcks(ack []byte) bool {
	var found sublist.Result[*Subscription]
	a.interest.Match(subject.View(ack), &found)
	return slices.ContainsFunc(found.Plain, func(sub *Subscription) bool {
		return strings.HasPrefix(sub.subject, ackPrefix) &&
			(strings.HasSuffix(sub.subject, ".*.*.*.*.*") || strings.HasSuffix(sub.subject, ".*.*.*.*.>"))
	})
}
