package leaf

import (
	"fmt"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
)

// Pause implements [delivery.Pauser]. It leaves out a subject that the leaf node may not send or cannot parse.
func (l *link) Pause(name string, resume bool) {
	line := (&peerproto.LeafInfo{Pause: &peerproto.LeafPause{Subject: name, Resume: resume}}).Line()
	if l.Announces(name, "") && len(line) <= l.conn.PeerLimits().Line {
		l.conn.Send(line)
	}
}

// receivePause obeys a hub's request.
func (l *link) receivePause(p *peerproto.LeafPause) {
	switch b := l.state.Load(); {
	case !b.Spoke:
		l.conn.Fail(peer.ProtocolViolation, "only a hub may ask for a pause")
	case !subject.ValidSubscription(p.Subject):
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("the subject of a pause is invalid: %.256q", p.Subject))
	default:
		l.manager.sessions.Dispatcher().Pauses().PauseForHub(&b.LeafLink, p.Subject, p.Resume)
	}
}
