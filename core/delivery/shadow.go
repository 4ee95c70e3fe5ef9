package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
)

// A subscription that overlaps a stream import of its account has a shadow subscription in the exporting account,
// under the exporter's subject. Messages that match the shadow go to the subscription, under the local subject.

// shadowLink connects a shadow subscription with its parent.
type shadowLink struct {
	parent *Subscription
	stream streamImport
}

// UpdateShadows adds and removes shadows to match the account's current imports. Calls for one subscription must not
// overlap. It does nothing for the interest of routes and gateways, whose servers apply imports themselves.
func (s *Subscription) UpdateShadows() {
	if kind := s.target.kind; kind != KindClient && kind != KindService && s.target.leafLink() == nil {
		return
	}
	var obsolete, current []*Subscription
	if old := s.shadows.Load(); old != nil {
		obsolete = slices.Clone(*old)
	}
	for _, shadow := range s.wantedShadows() {
		if i := slices.IndexFunc(obsolete, shadow.sameShadow); i >= 0 {
			current = append(current, obsolete[i])
			obsolete = slices.Delete(obsolete, i, i+1)
		} else if listOf(shadow.account.interest).Insert(shadow) == nil { // an invalid subject matches nothing
			current = append(current, shadow)
		}
	}
	s.shadows.Store(&current)
	for _, shadow := range obsolete {
		shadow.Remove()
	}
	if s.closed.Load() {
		s.removeShadows()
	}
}

// wantedShadows returns an inactive shadow for each stream import that the subscription overlaps.
func (s *Subscription) wantedShadows() []*Subscription {
	var shadows []*Subscription
	for _, stream := range s.account.imports.Load().streams {
		if local, ok := subject.Intersection(s.subject, stream.Local); ok {
			shadows = append(shadows, &Subscription{
				target: s.target, account: stream.exporter, subject: string(stream.AppendRemote(nil, []byte(local))),
				queue: s.queue, key: s.key, weight: s.weight, localOnly: s.localOnly,
				shadowOf: &shadowLink{parent: s, stream: stream},
			})
			shadows[len(shadows)-1].peerWeight.Store(s.peerWeight.Load())
		}
	}
	return shadows
}

// sameShadow reports whether two shadows of one parent are equivalent.
func (s *Subscription) sameShadow(o *Subscription) bool {
	return s.subject == o.subject && s.shadowOf.stream.same(o.shadowOf.stream)
}

func (a streamImport) same(b streamImport) bool {
	return a.exporter == b.exporter &&
		a.Remote == b.Remote && a.Local == b.Local && a.To == b.To && a.AllowTrace == b.AllowTrace
}

func (s *Subscription) removeShadows() {
	if shadows := s.shadows.Swap(nil); shadows != nil {
		for _, shadow := range *shadows {
			shadow.Remove()
		}
	}
}
