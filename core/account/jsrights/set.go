package jsrights

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
)

// Set is the rights of one user. It is immutable. A nil *Set allows nothing.
type Set struct {
	byName       map[string][]parsedRight // by the name of a stream or bucket, or anyName
	ownerMark    string
	domainPrefix string
}

const anyName = "*"

type parsedRight struct {
	kind     auth.RightKind
	consumer string // "" unless it names one
	access   auth.Access
}

// New returns the set of valid rights, or nil if there are none.
func New(rights []auth.Right, holder auth.Holder) *Set {
	if len(rights) == 0 {
		return nil
	}
	s := &Set{
		byName: make(map[string][]parsedRight), ownerMark: ownerMark + holder.ID, domainPrefix: prefixOf(holder.Domain),
	}
	for _, right := range rights {
		name, consumer, _ := strings.Cut(right.Name, "/")
		kind := right.Kind
		if kind == auth.Streams { // it may name the stream of a bucket
			kind, name = kindOf(name)
		}
		s.byName[name] = append(s.byName[name], parsedRight{kind, consumer, right.Access})
	}
	return s
}

// Judge reports whether the rights allow a message on a subject. If isComplete is false, they do so only for the
// subject that [Set.Marked] returns.
func (s *Set) Judge(name string) (allowed, isComplete bool) {
	if s == nil {
		return false, false
	}
	q, found := parse(name, s.domainPrefix)
	if !found {
		return false, false
	}
	e := s.extentOf(&q)
	return e != no, e != no && s.missingMark(&q, e) == ""
}

// Marked returns an allowed subject with the marks that the rights call for. With keepsDeliveries, it also sets
// [Limits.KeepsDeliveries].
func (s *Set) Marked(name string, keepsDeliveries bool) []byte {
	q, _ := parse(name, s.domainPrefix)
	marks := s.missingMark(&q, s.extentOf(&q))
	if keepsDeliveries && !hasMark(q.marks, keepMark) {
		marks += keepMark
	}
	if marks != "" && q.consumerAt < 0 { // the leader takes a token without a name for none
		marks = "." + marks
	}
	return []byte(name[:q.marksEnd] + marks + name[q.marksEnd:])
}

func (s *Set) missingMark(q *request, e extent) string {
	switch {
	case e == own && !hasMark(q.marks, s.ownerMark):
		return s.ownerMark
	case e == named && !hasMark(q.marks, namedMark):
		return namedMark
	}
	return ""
}

func (s *Set) extentOf(q *request) extent {
	if q.objectAt < 0 {
		return yes
	}
	e := q.extentAmong(s.byName[q.object])
	isServers := q.kind == auth.Streams && strings.HasPrefix(q.object, "$") // such as MQTT's
	if e == yes || isServers {
		return e
	}
	return max(e, q.extentAmong(s.byName[anyName]))
}

func (q *request) extentAmong(rights []parsedRight) (greatest extent) {
	for i := range rights {
		right := &rights[i]
		isForAnother := right.consumer != "" && q.consumerAt >= 0 && right.consumer != q.consumer
		if right.kind == q.kind && !isForAnother {
			greatest = max(greatest, q.extentFor(right))
		}
	}
	return greatest
}

// Patterns returns patterns that match all allowed subjects, and more. They are for the other side of a leaf node
// connection, which sends only the subjects that this side announces.
func (s *Set) Patterns() (patterns []string) {
	if s == nil {
		return nil
	}
	for name, rights := range s.byName {
		for i := range rights {
			patterns = s.appendPatterns(patterns, name, &rights[i])
		}
	}
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

func (s *Set) appendPatterns(patterns []string, name string, right *parsedRight) []string {
	stream := streamOf(right.kind, name)
	if name == anyName {
		stream = "*"
	}
	for i := range table {
		r := &table[i]
		if r.extentFor(right) == no || r.buckets != "" && r.buckets != right.kind {
			continue
		}
		pattern := r.filled(stream, name)
		if s.domainPrefix != "" && (r.isInAPI() || r.buckets == auth.KV) {
			patterns = append(patterns, s.domainPrefix+pattern)
		}
		if r.isInAPI() {
			pattern = apiPrefix + pattern
		}
		patterns = append(patterns, pattern)
	}
	return patterns
}

// Needed names the least right that allows a subject, or returns "" if none does. domain is that of the account.
func Needed(name, domain string) string {
	q, found := parse(name, prefixOf(domain))
	if !found {
		return ""
	}
	least := auth.Right{Kind: q.kind, Name: q.object, Access: auth.Read}
	consume := auth.Right{Kind: auth.Streams, Name: streamOf(q.kind, q.object), Access: auth.Consume}
	if q.one != no && q.consumer != "" {
		consume.Name += "/" + q.consumer
	}
	switch {
	case q.objectAt < 0:
		return "any right in streams, kv or objects"
	case q.write == yes && q.kind == auth.Streams:
		return ""
	case q.write == yes:
		least.Access = auth.Write
	case q.read == no:
		least = consume
	case q.read == own && q.kind == auth.Streams && q.consumer != "":
		return "the right " + consume.String() + ", or " + least.String() + " if the consumer is the user's own"
	}
	return "the right " + least.String()
}
