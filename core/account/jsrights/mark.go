package jsrights

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

const (
	markPrefix = "/$"

	ownerMark = markPrefix + "own=" // and auth.Holder.ID
	namedMark = markPrefix + "named"
	keepMark  = markPrefix + "keep"
)

// Limits are what the marks of a request ask the stream's leader to check. The zero value asks for nothing.
type Limits struct {
	// Owner, if set, limits the request to the consumers that have this owner. It may create one, unless that is
	// durable or the stream is a work queue. Behind a leaf node, an owner has the IDs of several users.
	Owner string
	// Named limits the request to a durable consumer, and an update to settings that do not confine its user.
	Named bool
	// KeepsDeliveries says that the requester may not write to the deliver subject in the request. The consumer must
	// already send the same messages there.
	KeepsDeliveries bool
}

// ownerSeparator stands between the IDs in Limits.Owner.
const ownerSeparator = "+"

// HolderID returns the value for auth.Holder.ID. The parts tell the user from all others.
func HolderID(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:16])
}

// CutLimits divides the token for a consumer into its name and its marks. If a mark is unknown, it returns the whole
// token, which is no consumer's name.
func CutLimits(token string) (name string, l Limits) {
	name, marks := cutMarks(token)
	if marks == "" {
		return name, l
	}
	var owners []string
	for text := range strings.SplitSeq(marks[len(markPrefix):], markPrefix) {
		mark := markPrefix + text
		id, isOwner := strings.CutPrefix(mark, ownerMark)
		switch {
		case mark == namedMark:
			l.Named = true
		case mark == keepMark:
			l.KeepsDeliveries = true
		case isOwner && id != "" && !strings.Contains(id, ownerSeparator):
			owners = append(owners, id)
		default:
			return token, Limits{}
		}
	}
	l.Owner = strings.Join(owners, ownerSeparator)
	return name, l
}

// OwnersToken returns the token by which its owner's pull requests and acknowledgements name a consumer. owner may be
// empty.
func OwnersToken(consumer, owner string) string {
	if owner == "" {
		return consumer
	}
	return consumer + ownerMark + strings.ReplaceAll(owner, ownerSeparator, ownerMark)
}

// IsMarked reports whether a subject is that of a request to a consumer, in any domain, and has marks.
func IsMarked(name string) bool {
	_, isMarked := findMarks(name)
	return isMarked
}

// Unmark returns the subject that a marked one stands for.
func Unmark(name string) (plain string, isMarked bool) {
	q, isMarked := findMarks(name)
	if !isMarked {
		return name, false
	}
	start := q.marksEnd - len(q.marks)
	if q.consumer == "" {
		start -= len(".")
	}
	return name[:start] + name[q.marksEnd:], true
}

func findMarks(name string) (q request, found bool) {
	rest, isOfJetStream := strings.CutPrefix(name, "$JS.")
	if !isOfJetStream || !strings.Contains(rest, markPrefix) {
		return q, false
	}
	q, found = parse(name, "")
	if !found {
		domain, _, _ := strings.Cut(rest, ".")
		q, found = parse(name, prefixOf(domain))
	}
	_, limits := CutLimits(q.marks)
	return q, found && limits != Limits{}
}

func cutMarks(token string) (name, marks string) {
	if at := strings.Index(token, markPrefix); at >= 0 {
		return token[:at], token[at:]
	}
	return token, ""
}

func hasMark(marks, mark string) bool {
	return marks != "" && (strings.HasSuffix(marks, mark) || strings.Contains(marks, mark+markPrefix))
}
