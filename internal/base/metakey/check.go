package metakey

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
)

const (
	// maxEdits is the edit distance up to which a key counts as a misspelling.
	maxEdits = 2
	// minStem is the length from which the start of a key counts as its abbreviation.
	minStem = len(Prefix) + 4
)

// Check refuses a new entry whose key is close to a known one, and warns of other unknown trellis.* keys. old is nil
// for a new object.
func (o Owner) Check(log *slog.Logger, name string, next, old map[string]string) error {
	var unknown []string
	for _, key := range slices.Sorted(maps.Keys(next)) {
		before, existed := old[key]
		unchanged := existed && before == next[key]
		if unchanged || strings.HasPrefix(key, ReportPrefix) || isInternal(key) {
			continue
		}
		switch near, owner := closeTo(key); {
		case near == "" && strings.HasPrefix(key, Prefix):
			unknown = append(unknown, key)
		case near == "":
		case owner != o:
			return fmt.Errorf("metadata key %.80q has no effect on a %s: %q belongs to a %s", key, o, near, owner)
		case near != key:
			return fmt.Errorf("unknown metadata key %.80q; did you mean %q?", key, near)
		case isBoolean(key) && next[key] != "true" && next[key] != "false":
			return fmt.Errorf(`metadata key %q takes "true" or "false", got %.80q`, key, next[key])
		}
	}
	if len(unknown) > 0 {
		keys := fmt.Sprintf("%.200s", strings.Join(unknown, ", "))
		log.Warn("Unknown metadata keys have no effect", string(o), name, "keys", keys)
	}
	return nil
}

// closeTo returns the setting that a key is or resembles, or "".
func closeTo(key string) (string, Owner) {
	key = strings.ToLower(key)
	for _, s := range table {
		if s.Internal {
			continue
		}
		abbreviates := len(key) >= minStem && strings.HasPrefix(s.Name, key)
		if abbreviates || strings.HasPrefix(key, s.Name) || withinEdits(key, s.Name, maxEdits) {
			return s.Name, s.Owner
		}
	}
	return "", ""
}

// withinEdits reports whether so many insertions, deletions and substitutions of bytes can turn a into b.
func withinEdits(a, b string, edits int) bool {
	switch {
	case edits < 0:
		return false
	case a == "" || b == "":
		return len(a)+len(b) <= edits
	case a[0] == b[0]:
		return withinEdits(a[1:], b[1:], edits)
	}
	return withinEdits(a[1:], b, edits-1) || withinEdits(a, b[1:], edits-1) || withinEdits(a[1:], b[1:], edits-1)
}
