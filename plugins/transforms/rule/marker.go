package rule

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/transform"
)

// forMarker returns the rules as they apply to the marker that is bound to scope.
//
// A rule whose condition needs the payload is undecided, and so is a default rule after one that accepts.
// Of such a rule only the removal of the headers that it would change remains, since it may be a mask.
//
// But before a message is accepted, a condition that also reads the publisher or a header may be a guard, and
// counts against the marker. A route that needs the payload fails a deletion, which would miss its value.
func (rs rules) forMarker(scope *expression.Scope, hook transform.Hooks, m *transform.Message) rules {
	var decided rules
	var masked []string
	undecided := false
	deletes := hook&(transform.OnPublish|transform.OnIngest) != 0 && len(m.Header) > 0 &&
		!marker.EndsBatch(nil, m.Header)
	for _, r := range rs {
		unknown := r.needsPayload(scope)
		if deletes && r.subject != nil && (unknown || readsPayload(r.subject)) {
			decided = append(decided, r)
			continue
		}
		refuses := r.drop || r.reject != nil
		guards := unknown && hook != transform.OnDeliver && r.when.Reads()&(transform.Publisher|transform.Header) != 0
		if guards && refuses {
			r.when = nil
		} else if unknown || undecided && r.when == nil {
			undecided = undecided || !guards && !refuses
			masked = append(masked, r.changedHeaders()...)
			continue
		}
		decided = append(decided, r.withoutPayload(masked))
	}
	return append(decided, new(rule).withoutPayload(masked))
}

// needsPayload reports whether the rule's condition has no value without a payload.
func (r *rule) needsPayload(scope *expression.Scope) bool {
	if !readsPayload(r.when) {
		return false
	}
	_, err := scope.Test(r.when)
	return err != nil
}

func (r *rule) changedHeaders() []string {
	names := slices.Clone(r.removed)
	for _, f := range r.headers {
		names = append(names, f.name)
	}
	return names
}

// withoutPayload returns the rule without the changes that need a payload, and with more headers to remove.
func (r *rule) withoutPayload(removed []string) rule {
	reduced := rule{when: r.when, reject: r.reject, drop: r.drop, removed: append(r.changedHeaders(), removed...)}
	reduced.headers = slices.DeleteFunc(slices.Clone(r.headers), func(f field) bool { return readsPayload(f.value) })
	if r.subject != nil && !readsPayload(r.subject) {
		reduced.subject = r.subject
		reduced.writes |= transform.Subject
	}
	if len(reduced.removed) > 0 {
		reduced.writes |= transform.Header
	}
	return reduced
}

func readsPayload(p *expression.Program) bool { return p != nil && p.Reads()&transform.Payload != 0 }
