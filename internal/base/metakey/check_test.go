package metakey

import (
	"log/slog"
	"strings"
	"testing"
)

func TestOnlyNewEntriesAreRefusedOrLogged(t *testing.T) {
	t.Parallel()
	for want, keys := range map[string]string{
		"refused": "trellis.storage Trellis.Store trellis_store trelis.store trellis.store_name trellis.order",
		"logged":  "trellis.team trellis.",
		"":        "trellis.store trellis.closed _trellis.store store owner _nats.level",
	} {
		for key := range strings.FieldsSeq(keys) {
			next := map[string]string{key: "x"}
			outcome := func(old map[string]string) string {
				var log strings.Builder
				if Stream.Check(slog.New(slog.NewTextHandler(&log, nil)), "S", next, old) != nil {
					return "refused"
				}
				if strings.Contains(log.String(), key) {
					return "logged"
				}
				return ""
			}
			added, changed, kept := outcome(nil), outcome(map[string]string{key: "y"}), outcome(next)
			if added != want || changed != want || kept != "" {
				t.Errorf("%s: %q when added, %q when changed, %q when kept", key, added, changed, kept)
			}
		}
	}
}
