//go:build integration && unix

package commands

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	fileBlock   = "main { driver: file, dir: main }"
	sqliteBlock = "lite { driver: sqlite, file: lite.db }"
)

func withDefault(first string, stores ...string) string {
	text := plainJetStream + "storage {\ndefault: " + first
	for _, s := range stores {
		text += "\n" + s
	}
	return text + "\n}\n"
}

// newMigrated returns a stopped server whose streams OLD and GONE were migrated from main to lite.
func newMigrated(t *testing.T) *swap {
	t.Helper()
	s := newSwap(t, withDefault("main", fileBlock, sqliteBlock))
	s.create("GONE")
	_, err := s.js.CreateConsumer(t.Context(), "OLD", jetstream.ConsumerConfig{Durable: "gone"})
	s.check(err)
	s.Stop()
	s.migrate("main", "lite").expect(t, succeeds)
	return s
}

// deleteGone runs a server that deletes the stream GONE and the consumer gone.
func (s *swap) deleteGone(config string) {
	s.t.Helper()
	s.start(config)
	s.check(s.js.DeleteStream(s.t.Context(), "GONE"))
	s.check(s.js.DeleteConsumer(s.t.Context(), "OLD", "gone"))
	s.Stop()
}

func (s *swap) expectStillGone(config string, streams ...string) {
	s.t.Helper()
	s.start(config)
	s.expect(streams...)
	if _, err := s.js.Consumer(s.t.Context(), "OLD", "gone"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		s.t.Errorf("the deleted consumer: %v", err)
	}
}

func (s *swap) refusedStart(config string, wants ...string) {
	s.t.Helper()
	s.write(s.t, "server.conf", config)
	command{args: []string{"-c", "server.conf", "-p", "-1"}, dir: s.dir}.run(s.t).expect(s.t, fails, wants...)
}

func TestWhatWasDeletedDoesNotReturnFromAnOldCopy(t *testing.T) {
	t.Parallel()
	both := withDefault("main", fileBlock, sqliteBlock)
	t.Run("at a restart, without the catalogue, or when the old store is used again", func(t *testing.T) {
		t.Parallel()
		s := newMigrated(t)
		s.deleteGone(both)
		s.check(os.Remove(s.path("data/trellis.catalogue")))
		s.expectStillGone(both, "OLD")
		s.create("NEW")
		s.Kill()
		s.expectStillGone(both, "OLD", "NEW")
	})
	t.Run("by migrating again, or back", func(t *testing.T) {
		t.Parallel()
		s := newMigrated(t)
		s.deleteGone(withDefault("lite", sqliteBlock))
		s.write(t, "server.conf", both)
		s.migrate("main", "lite").expect(t, fails, `the current data is in store "lite"`)
		s.migrate("lite", "main").expect(t, succeeds)
		s.expectStillGone(withDefault("main", fileBlock), "OLD")
	})
	t.Run("by migrating back to a copy that an earlier release has not marked", func(t *testing.T) {
		t.Parallel()
		s := newMigrated(t)
		s.migrate("lite", "main").expect(t, succeeds)
		statement(t, s.path("lite.db"), fmt.Sprintf("DELETE FROM documents WHERE name = x'%x'", "trellis.successor"))
		s.deleteGone(withDefault("main", fileBlock))
		s.write(t, "server.conf", both)
		s.migrate("main", "lite").expect(t, succeeds)
		s.expectStillGone(both, "OLD")
	})
}

func TestAnOldCopyServesAgainOnlyAfterARepair(t *testing.T) {
	t.Parallel()
	s := newMigrated(t)
	s.migrate("main", "lite").expect(t, succeeds) // repeating it changes nothing
	s.deleteGone(withDefault("lite", fileBlock, sqliteBlock))
	alone := withDefault("main", fileBlock)
	s.refusedStart(alone, "only the old copy", "trellis store repair")
	s.store(t, "repair").expect(t, fails, "becomes current", "use --yes")
	s.store(t, "repair", "--yes").expect(t, succeeds, "becomes current")
	s.start(alone)
	s.expect("OLD", "GONE")
}

func TestAnOldCopyIsKeptIfItsSuccessorIsLost(t *testing.T) {
	t.Parallel()
	s := newMigrated(t)
	s.check(os.Remove(s.path("data/trellis.catalogue")))
	s.check(os.Remove(s.path("lite.db")))
	both := withDefault("main", fileBlock, sqliteBlock)
	s.refusedStart(both, "may be the last", "trellis store repair")
	s.start(withDefault("lite", sqliteBlock))
	s.create("NEW")
	s.Stop()
	s.refusedStart(both, "may be the last")
	s.migrate("lite", "main").expect(t, fails, "may be the last")
	s.check(os.Remove(s.path("data/trellis.catalogue")))
	alone := withDefault("main", fileBlock)
	s.write(t, "server.conf", alone)
	s.store(t, "repair", "--yes").expect(t, succeeds, "becomes current")
	s.start(alone)
	s.expect("OLD", "GONE")
}

func TestAChangedDriverIsRefusedWithTheWayToMoveItsData(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withDefault("main", fileBlock))
	s.Stop()
	s.refusedStart(withDefault("main", "main { driver: sqlite, file: main.db }"),
		"trellis store move --from main --to NEW", "trellis store migrate -c CONFIG --from main --to NEW")
	s.write(t, "server.conf", withDefault("lite", fileBlock, sqliteBlock))
	s.migrate("main", "lite").expect(t, succeeds)
	s.start(withDefault("lite", sqliteBlock))
	s.expect("OLD")
}
