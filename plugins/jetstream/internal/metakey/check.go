package metakey

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Owner is the kind of object that has the metadata.
type Owner string

// The owners.
const (
	Stream   Owner = "stream"
	Consumer Owner = "consumer"
)

const (
	prefix = "trellis."
	// maxEdits is the edit distance up to which a key counts as a misspelling.
	maxEdits = 2
	// minStem is the length from which the start of a key counts as its abbreviation.
	minStem = len(prefix) + 4
)

// settings are the keys that users set.
var settings = []struct {
	key   string
	owner Owner
}{
	{"trellis.store", Stream},
	{"trellis.filter", Consumer},
	{"trellis.transform", Consumer},
	{"trellis.order_by", Consumer},
	{"trellis.dead_letter", Consumer},
}

// migrationKeys are set by `trellis migrate`.
var migrationKeys = []string{"trellis.migration", "trellis.closed", "trellis.inactive_threshold"}

// Check refuses a new entry whose key is close to a known one, and warns of other unknown trellis.* keys. old is nil
// for a new object.
func (o Owner) Check(log *slog.Logger, name string, next, old map[string]string) error {
	var unknown []string
	for _, key := range slices.Sorted(maps.Keys(next)) {
		before, existed := old[key]
		unchanged := existed && before == next[key]
		if unchanged || strings.HasPrefix(key, api.ReportPrefix) || slices.Contains(migrationKeys, key) {
			continue
		}
		switch near, owner := closeTo(key); {
		case near == "" && strings.HasPrefix(key, prefix):
			unknown = append(unknown, key)
		case near == "":
		case owner != o:
			return fmt.Errorf("metadata key %.80q has no effect on a %s: %q belongs to a %s", key, o, near, owner)
		case near != key:
			return fmt.Errorf("unknown metadata key %.80q; did you mean %q?", key, near)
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
	for _, s := range settings {
		abbreviates := len(key) >= minStem && strings.HasPrefix(s.key, key)
		if abbreviates || strings.HasPrefix(key, s.key) || withinEdits(key, s.key, maxEdits) {
			return s.key, s.owner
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
