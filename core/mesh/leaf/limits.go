package leaf

import (
	"math"

	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/sdk/auth"
)

// extensions are those of every leaf node connection of this server.
var extensions = peerproto.Extensions{
	GroupsOnly: true, MarkedGets: true, Splits: true, Limits: true, Holds: true, Pauses: true, Delegated: true,
	Reroutes: true, PlainEntry: true, UpdatesPermissions: true, RetainField: true, ScreensMarks: true, RightMarks: true,
}

// allowance returns how many bytes servers may add to a message of the maximum payload. It covers base64 in a response
// of the JetStream API, headers, and the lists of the API when the maximum is small.
func allowance(maxPayload int) int { return maxPayload + 1<<20 }

// applyLimits sets what the connection accepts, and tells a Trellis server on the other side. A payload limit of the
// account or the user is exact, so only the server's own has an allowance.
func (l *link) applyLimits(b *binding) {
	l.limitsMu.Lock()
	defer l.limitsMu.Unlock()
	id := new(auth.Identity)
	if b.login != nil {
		id = b.login.identity.Load()
	}
	limits := l.manager.options.Load().Limits
	payload, subs := l.manager.sessions.Limits(b.Account.Account, id)
	// A server passes on what its clients publish. A peer that names no version is none, and answers for its messages.
	limits.DropOversized = b.version != ""
	if payload >= 0 && int(payload) != limits.MaxPayload {
		limits.MaxPayload = int(payload)
	} else if limits.DropOversized {
		limits.Allowance = allowance(limits.MaxPayload)
	}
	limits.MaxControlLine = l.maxControlLine
	l.conn.SetLimits(limits)
	l.maxSubs.Store(subs)
	if announced := limits.Announced(); b.remote.Extensions.Limits && announced != l.announced {
		l.announced = announced
		l.conn.Send((&peerproto.LeafInfo{Limits: announced}).Line())
	}
}

// assumedLimits returns the limits of a server that does not announce them: those of this server, except for a maximum
// payload that its INFO names.
func (l *link) assumedLimits(maxPayload int64) peerproto.Limits {
	limits := l.manager.options.Load().Limits
	if maxPayload > 0 {
		limits.MaxPayload = int(min(maxPayload, math.MaxInt32))
	}
	return limits.Announced()
}
