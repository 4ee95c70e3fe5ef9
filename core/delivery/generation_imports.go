package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

// Shadows change shortly after a generation does, and a batch may outlast both. A stream must still get a message under
// the subject that the imports of its generation give it, since the ingest transforms select by that.

// isShadowOfOtherGeneration reports whether sub leads to a stream through an import that the source's generation lacks.
func (eb *entryBuilder) isShadowOfOtherGeneration(sub *Subscription) bool {
	link := sub.shadowOf
	return link != nil && sub.target.IsStream() &&
		!slices.ContainsFunc(eb.batch.generation.rulesOf(link.parent.account).imports.streams, link.stream.same)
}

// addImportsOfGeneration adds the destinations that take the place of such a shadow. matched has all subscriptions to
// the entry's subject.
func (eb *entryBuilder) addImportsOfGeneration(e *matchEntry, other *Subscription, matched []*Subscription) {
	importer := other.shadowOf.parent.account
	for _, stream := range eb.batch.generation.rulesOf(importer).imports.streams {
		isShadow := func(sub *Subscription) bool {
			return sub != nil && sub.target == other.target && sub.shadowOf != nil && sub.shadowOf.stream.same(stream)
		}
		isAdded := func(d destination) bool { return isShadow(d.shadow) }
		applies := stream.exporter == other.account && subject.Matches(stream.Remote, e.subject)
		if !applies || slices.ContainsFunc(matched, isShadow) || slices.ContainsFunc(e.plain, isAdded) {
			continue
		}
		var found sublist.Result[*Subscription]
		importer.interest.Match(string(stream.AppendLocal(nil, e.subject)), &found)
		for _, parent := range found.Plain {
			shadow := &Subscription{
				target: parent.target, account: other.account, subject: other.subject, key: parent.key,
				localOnly: parent.localOnly, shadowOf: &shadowLink{parent: parent, stream: stream},
			}
			if parent.target == other.target && parent.shadowOf == nil && eb.reaches(e, shadow) {
				e.plain = append(e.plain, eb.newDestination(e, shadow))
			}
		}
	}
}
