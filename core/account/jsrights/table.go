package jsrights

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// extent says how far a right allows a request. If a user has several rights, the greatest extent applies.
type extent uint8

const (
	no    extent = iota
	own          // for a consumer of the user's own; see Limits.Owner
	named        // for the durable consumer that the right names; see Limits.Named
	yes
)

// The tokens of a pattern that stand for names.
const (
	streamToken   = "{stream}"
	bucketToken   = "{bucket}"
	consumerToken = "{consumer}"
)

const apiPrefix = "$JS.API."

// row says which rights allow the subjects of a pattern.
type row struct {
	pattern string // below apiPrefix, unless it begins with $

	read    extent // read on a stream or a bucket, and write on a bucket
	one     extent // consume on one consumer
	all     extent // consume on a stream
	write   extent // write on a bucket
	buckets auth.RightKind

	// The positions of the names, or -1. They are set by index.
	objectAt, consumerAt int
}

// table has every subject that a right allows.
var table = []row{
	{pattern: "INFO", read: yes, one: yes, all: yes},
	{pattern: "STREAM.NAMES", read: yes, one: yes, all: yes},
	{pattern: "STREAM.INFO.{stream}", read: yes, one: yes, all: yes},
	{pattern: "$JS.FC.{stream}.*.*", read: yes, one: yes, all: yes},
	{pattern: "$JS.FC.*.*.{stream}.*.*", read: yes, one: yes, all: yes},

	{pattern: "STREAM.MSG.GET.{stream}", read: yes, all: yes},
	{pattern: "DIRECT.GET.{stream}", read: yes, all: yes},
	{pattern: "DIRECT.GET.{stream}.>", read: yes, all: yes},

	{pattern: "CONSUMER.CREATE.{stream}", read: own, all: yes},
	{pattern: "CONSUMER.CREATE.{stream}.{consumer}", read: own, one: named, all: yes},
	{pattern: "CONSUMER.CREATE.{stream}.{consumer}.>", read: own, one: named, all: yes},
	{pattern: "CONSUMER.DURABLE.CREATE.{stream}.{consumer}", one: named, all: yes},
	{pattern: "CONSUMER.INFO.{stream}.{consumer}", read: own, one: yes, all: yes},
	{pattern: "CONSUMER.MSG.NEXT.{stream}.{consumer}", read: own, one: yes, all: yes},
	{pattern: "$JS.ACK.{stream}.{consumer}.*.*.*.*.*", read: own, one: yes, all: yes},
	{pattern: "$JS.ACK.*.*.{stream}.{consumer}.*.*.*.*.>", read: own, one: yes, all: yes},
	{pattern: "CONSUMER.DELETE.{stream}.{consumer}", read: own, all: yes},
	{pattern: "CONSUMER.UNACKED.{stream}.{consumer}", one: yes, all: yes},
	{pattern: "CONSUMER.UNPIN.{stream}.{consumer}", one: yes, all: yes},
	{pattern: "CONSUMER.PAUSE.{stream}.{consumer}", all: yes},
	{pattern: "CONSUMER.RESET.{stream}.{consumer}", all: yes},
	{pattern: "CONSUMER.NAMES.{stream}", all: yes},
	{pattern: "CONSUMER.LIST.{stream}", all: yes},
	{pattern: "STREAM.TRANSFERS.{stream}", all: yes},

	{pattern: "STREAM.PURGE.{stream}", write: yes},
	{pattern: "$KV.{bucket}.>", write: yes, buckets: auth.KV},
	{pattern: "$O.{bucket}.>", write: yes, buckets: auth.Objects},
}

var rowsBySubject = index()

func index() *subject.Tree[*row] {
	rows := new(subject.Tree[*row])
	for i := range table {
		r := &table[i]
		tokens := strings.Split(r.pattern, ".")
		r.objectAt = max(slices.Index(tokens, streamToken), slices.Index(tokens, bucketToken))
		r.consumerAt = slices.Index(tokens, consumerToken)
		rows.Set(r.filled("*", "*"), r)
	}
	return rows
}

// filled returns the pattern with the names of a stream and its bucket, for any consumer.
func (r *row) filled(stream, bucket string) string {
	return strings.NewReplacer(streamToken, stream, bucketToken, bucket, consumerToken, "*").Replace(r.pattern)
}

func (r *row) isInAPI() bool { return r.pattern[0] != '$' }

// extentFor returns the column of a right that names the request's stream or bucket.
func (r *row) extentFor(right *parsedRight) extent {
	switch {
	case right.consumer != "":
		return r.one
	case right.access == auth.Consume:
		return r.all
	case right.access == auth.Write:
		return max(r.read, r.write)
	}
	return r.read
}

// request is a subject that the table has.
type request struct {
	*row
	kind     auth.RightKind
	object   string // the name of the stream, or of the bucket if it is one; "" if the subject names none
	consumer string // without marks
	marks    string
	marksEnd int // the offset in the subject at which a further mark belongs
}

// parse finds the row of a subject. domainPrefix is the other prefix of the API, or "".
func parse(name, domainPrefix string) (q request, found bool) {
	rest, isInAPI := strings.CutPrefix(name, apiPrefix)
	if !isInAPI && domainPrefix != "" && strings.HasPrefix(name, domainPrefix) {
		rest = name[len(domainPrefix):]
		isInAPI = !strings.HasPrefix(rest, "$KV.") // clients put keys below the domain's prefix too
	}
	rowsBySubject.Match(rest, func(r *row) bool {
		q.row = r
		return false
	})
	if q.row == nil || q.isInAPI() != isInAPI {
		return q, false
	}
	q.marksEnd = len(name) - len(rest) - 1
	for i := range max(q.objectAt, q.consumerAt) + 1 {
		var token string
		token, rest, _ = strings.Cut(rest, ".")
		q.marksEnd += 1 + len(token)
		switch {
		case i == q.consumerAt:
			q.consumer, q.marks = cutMarks(token)
		case i == q.objectAt && q.buckets != "":
			q.kind, q.object = q.buckets, token
		case i == q.objectAt:
			q.kind, q.object = kindOf(token)
		}
	}
	return q, true
}

// The names of the streams of buckets begin with these.
const kvPrefix, objectsPrefix = "KV_", "OBJ_"

// kindOf returns the kind of a stream, and its name among that kind.
func kindOf(stream string) (auth.RightKind, string) {
	if bucket, isBucket := strings.CutPrefix(stream, kvPrefix); isBucket {
		return auth.KV, bucket
	}
	if bucket, isBucket := strings.CutPrefix(stream, objectsPrefix); isBucket {
		return auth.Objects, bucket
	}
	return auth.Streams, stream
}

// streamOf is the reverse of kindOf.
func streamOf(kind auth.RightKind, name string) string {
	switch kind {
	case auth.KV:
		return kvPrefix + name
	case auth.Objects:
		return objectsPrefix + name
	}
	return name
}

// prefixOf returns the prefix of a domain's API, or "" for no domain.
func prefixOf(domain string) string {
	if domain == "" {
		return ""
	}
	return "$JS." + domain + ".API."
}
