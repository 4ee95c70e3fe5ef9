package store

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
)

// intervalPlugin is a plugin's driver that syncs only at intervals.
type intervalPlugin struct{ driver }

func (p intervalPlugin) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	inner, opening, err := p.driver.Open(ctx, settings, h)
	opening.Class = storage.SurvivesProcess
	return inner, opening, err
}

func TestFlushOfAPluginSyncsItsFileSystemOrIsReportedAsLacking(t *testing.T) {
	t.Parallel()
	for _, external := range []bool{false, true} {
		settings, err := conformance.Settings(t, table, "{}")
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		planned := Planned{
			Name: "main", Driver: intervalPlugin{driver{newDisk()}}, Settings: settings, origin: "plugin",
			external: external, written: &option.Value{Fields: []option.Field{textField("dir", dir)}},
		}
		s, err := planned.Open(t.Context(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		canFlush := canSyncFileSystem && !external
		if lacks := slices.Contains(s.lacks(), lacksFlush); lacks == canFlush {
			t.Errorf("external is %t, and it lacks %q", external, s.lacks())
		}
		session, _ := s.Session()
		if err := session.Sync(flush.Request(t.Context())); err != nil {
			t.Error(err)
		}
		s.flushFallback.sync = func(synced string) error {
			if synced != dir {
				t.Errorf("synced %s", synced)
			}
			return errDisk
		}
		if err := session.Sync(t.Context()); err != nil {
			t.Errorf("an ordinary sync: %v", err)
		}
		if err := session.Sync(flush.Request(t.Context())); errors.Is(err, errDisk) != canFlush {
			t.Errorf("external is %t, and a flush to a failing disk returns %v", external, err)
		}
		if _, err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
