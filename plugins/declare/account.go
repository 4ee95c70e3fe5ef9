package declare

import (
	"errors"
	"slices"
)

// account is the state of the objects that are declared for one account. Its fields are guarded by service.mu.
type account struct {
	name string
	turn chan struct{} // is full while somebody reconciles the account
	// isTenant is set if only a template declares its objects. It is then tracked while the server has it loaded.
	isTenant bool
	units    []*unit
	byName   map[string]*unit
}

// unit is a stream with its consumers.
type unit struct {
	stream  *declaration // immutable
	objects []object     // the stream comes first; the slice is replaced, never modified
	due     bool         // the next round examines it
}

func newUnit(stream *declaration) *unit {
	u := &unit{stream: stream, due: true}
	for _, d := range stream.objects() {
		u.objects = append(u.objects, object{declaration: d})
	}
	return u
}

// declare replaces the account's declarations. A tenant keeps the state of those that have not changed.
func (a *account) declare(g *group, isTenant bool) {
	old := a.byName
	a.isTenant = isTenant
	a.units = nil
	a.byName = make(map[string]*unit, len(g.streams))
	for _, stream := range g.streams {
		u := newUnit(stream)
		if before := old[stream.stream]; isTenant && before != nil && before.declares(u) {
			u = before
		}
		a.units = append(a.units, u)
		a.byName[stream.stream] = u
	}
}

func (u *unit) declares(other *unit) bool {
	return slices.EqualFunc(u.objects, other.objects, func(a, b object) bool {
		return a.consumer == b.consumer && a.digest == b.digest
	})
}

func (u *unit) has(states ...state) bool {
	return slices.ContainsFunc(u.objects, func(o object) bool { return slices.Contains(states, o.state) })
}

func isDue(_ *account, u *unit) bool { return u.due }

func hasFailed(_ *account, u *unit) bool { return u.has(failed) }

// isUntried reports whether there has been no occasion to create a stream.
func isUntried(_ *account, u *unit) bool {
	return u.has(unchecked, vacant, closed) || errors.Is(u.objects[0].err, errNoAccount)
}

// needsRetry reports whether a later round may get further without an operator. A tenant's refusal is tried again only
// when the account changes or has a login.
func (u *unit) needsRetry(isTenant bool) bool {
	stream := u.objects[0]
	if stream.state == missing { // so are its consumers
		return !stream.existed
	}
	return slices.ContainsFunc(u.objects, func(o object) bool {
		switch o.state {
		case unchecked, waiting, migrating, moving:
			return true
		case closed:
			return !u.has(failed) // which decides
		case failed, unknown:
			return o.err != nil && !(isTenant && isRefusal(o.err))
		case missing:
			return !o.existed && stream.existed
		}
		return false
	})
}

// retryFailures makes what has failed due again, and reports whether there is any.
func (a *account) retryFailures() (found bool) {
	for _, u := range a.units {
		if u.has(failed, unknown) {
			u.due = true
			found = true
		}
	}
	return found
}
