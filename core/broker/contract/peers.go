package contract

import (
	"context"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/pause"
)

// Peers is the other servers, as the core deals with them.
type Peers Core

// Peers returns that part of the core.
func (c Core) Peers() Peers { return Peers(c) }

// Flush makes a round trip on every route and gateway. The servers that respond have then processed the messages and
// interest that this one sent before the call, and this one has processed what they had sent until then.
func (p Peers) Flush(ctx context.Context) { p.dispatcher.FlushPeers(ctx) }

// IsConnected reports whether this server has a route or a gateway to the server with an ID.
func (p Peers) IsConnected(id string) bool { return p.dispatcher.Peers().Has(id) }

// Drain is Flush for a shutdown. It includes leaf nodes, and waits for as long as there is progress. hasStreams says
// that this server leads streams, for which the others may have messages.
func (p Peers) Drain(ctx context.Context, hasStreams bool) {
	p.dispatcher.Peers().Drain(ctx, hasStreams)
}

// SetPauseSender sets the function that passes a request to ApplyPause on the server with an ID.
func (p Peers) SetPauseSender(send func(server string, r pause.Request)) {
	p.dispatcher.Pauses().SetSender(send)
}

// ApplyPause obeys another server's request to pause or resume publishers.
func (p Peers) ApplyPause(r pause.Request) { p.dispatcher.Pauses().Apply(r) }

// LatencyReportSubject returns the subject in the system account on which this server gets latency reports.
func (p Peers) LatencyReportSubject() string { return p.dispatcher.LatencyReportSubject() }

// MergeLatencyReport takes the report of the server on which a measured request was answered.
func (p Peers) MergeLatencyReport(document []byte) error {
	return p.dispatcher.MergeLatencyReport(document)
}

// IsStandingInterest reports whether a server announces this interest for as long as it has an account, even if the
// account is unused.
func IsStandingInterest(subject, queue string) bool {
	return delivery.IsStandingInterest(subject, queue)
}
