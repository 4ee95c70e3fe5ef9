package subjectlists

import (
	"slices"

	"github.com/trellismq/trellis/sdk/auth"
)

// Wire is the permissions for one direction, in a protocol that cannot tell an empty list from none.
type Wire struct {
	auth.Subjects
	// Nothing says that the empty Allow permits nothing.
	Nothing bool
	// DenyFallback says that the last entry of Deny is ">", for a reader that ignores DenyTopics.
	DenyFallback bool
}

// Encode returns the wire form of s.
func Encode(s auth.Subjects) Wire {
	w := Wire{Subjects: s, Nothing: s.Restricts() && len(s.Allow) == 0, DenyFallback: len(s.DenyTopics) > 0}
	if w.DenyFallback {
		w.Deny = append(slices.Clip(s.Deny), ">")
	}
	return w
}

// Decode is the reverse of Encode.
func (w Wire) Decode() auth.Subjects {
	s := w.Subjects
	if (w.Nothing || s.Restricts()) && len(s.Allow) == 0 {
		s.Allow = []string{}
	}
	if last := len(s.Deny) - 1; w.DenyFallback && last >= 0 && s.Deny[last] == ">" {
		s.Deny = append([]string(nil), s.Deny[:last]...)
	}
	return s
}
