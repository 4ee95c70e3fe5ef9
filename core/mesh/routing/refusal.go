package routing

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/mesh/peer"
)

const (
	// refusalMemory is how long a refusal counts unless it is repeated. A refused server tries again every second.
	refusalMemory = 10 * time.Second
	// maxIncomingRefusals and maxRefusalText bound what strangers can make a router keep.
	maxIncomingRefusals = 16
	maxRefusalText      = 256
)

// Refusal is why the handshake with a running server keeps failing, whichever side has ended it.
type Refusal struct {
	// Incoming is set if the other server has dialled. Address is then its host, and otherwise that of the route's URL.
	Incoming bool
	Address  string
	Server   string // its name, if the handshake got that far
	Reason   peer.Reason
	Text     string // as in the log, but without credentials
}

// recentRefusal is a Refusal with what decides whether it still holds.
type recentRefusal struct {
	Refusal
	serverID string
	at       time.Time
}

// incomingKey tells incoming refusals apart. It has no server ID, which changes with each restart.
type incomingKey struct {
	host   string
	reason peer.Reason
}

// isTLSRefusal tells a disagreement in a TLS handshake from a failure of the network.
func isTLSRefusal(err error) bool {
	op, isNetwork := errors.AsType[*net.OpError](err)
	isAlert := isNetwork && op.Op == "remote error"
	return isAlert || errors.As(err, new(*tls.CertificateVerificationError)) ||
		errors.As(err, new(tls.RecordHeaderError))
}

// refusal returns why a route that was never confirmed has closed, or false if neither side has given a reason.
func (rt *route) refusal() (f recentRefusal, refused bool) {
	f = recentRefusal{at: rt.router.clock.Now(), serverID: rt.offered.id,
		Server: fmt.Sprintf("%.*s", maxRefusalText, rt.offered.name), Reason: rt.reason,
		Text: fmt.Sprintf("%.*s", maxRefusalText, rt.conn.Complaint())}
	switch {
	case f.Text == "":
		return f, false
	case rt.reason == peer.ParseError && f.Text == peer.AuthViolation:
		f.Reason = peer.AuthFailure // the other server's -ERR
		return f, true
	case rt.reason == peer.AuthFailure, rt.reason == peer.ClusterNameConflict, rt.reason == peer.DuplicateServerName:
		return f, true
	}
	// Anything may connect to the route port, so other failures count only for a route that this server has dialled.
	return f, rt.dialer != nil
}

// noteRefusalLocked records the refusal of a closed route, if there was one.
func (r *Router) noteRefusalLocked(rt *route) {
	f, refused := rt.refusal()
	if !refused {
		return
	}
	if rt.dialer != nil {
		f.Address = rt.dialer.url.Host
		rt.dialer.refusal = &f
		return
	}
	f.Incoming = true
	f.Address = rt.conn.Addr().Addr().String()
	maps.DeleteFunc(r.refused, func(_ incomingKey, old recentRefusal) bool { return !r.holdsLocked(old) })
	key := incomingKey{f.Address, f.Reason}
	if _, repeated := r.refused[key]; repeated || len(r.refused) < maxIncomingRefusals {
		r.refused[key] = f
	}
}

// forgetRefusal ends the refusal of a dialer whose server no longer accepts connections.
func (d *dialer) forgetRefusal() {
	d.router.mu.Lock()
	defer d.router.mu.Unlock()
	d.refusal = nil
}

// holdsLocked reports whether a refusal is recent, and its server has not connected in the other direction.
func (r *Router) holdsLocked(f recentRefusal) bool {
	return r.clock.Now().Sub(f.at) <= refusalMemory && r.remotes[f.serverID] == nil
}

// Refusals returns the handshakes that keep failing, ordered by address.
func (r *Router) Refusals() (refusals []Refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d := range r.dialers {
		if d.refusal != nil && r.holdsLocked(*d.refusal) && r.remoteAtLocked(d) == nil {
			refusals = append(refusals, d.refusal.Refusal)
		}
	}
	for _, f := range r.refused {
		if r.holdsLocked(f) {
			refusals = append(refusals, f.Refusal)
		}
	}
	slices.SortFunc(refusals, func(a, b Refusal) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Reason, b.Reason))
	})
	return refusals
}

// offer is who the other side of a handshake says it is.
type offer struct{ id, name string }
