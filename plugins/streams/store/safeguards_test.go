package store

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

// gaugedPlugin is a plugin's driver that reports ample space until an older build replaces it.
type gaugedPlugin struct {
	driver
	older atomic.Bool
}

func (p *gaugedPlugin) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	inner, opening, err := p.driver.Open(ctx, settings, h)
	opening.Gauge = func() bool { return false }
	return gaugedPluginStore{inner, p}, opening, err
}

type gaugedPluginStore struct {
	storage.Store
	plugin *gaugedPlugin
}

func (s gaugedPluginStore) Features() frame.StoreFeatures {
	return frame.StoreFeatures{Gauge: !s.plugin.older.Load()}
}

func TestAGaugeThatAnOlderPluginLacksIsReplacedOrReported(t *testing.T) {
	t.Parallel()
	for name, disk := range map[string]storage.Gauge{"known files": func() bool { return true }, "unknown files": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings, err := conformance.Settings(t, table, "{}")
			if err != nil {
				t.Fatal(err)
			}
			plugin := &gaugedPlugin{driver: driver{newDisk()}}
			planned := Planned{Name: "main", Driver: plugin, Settings: settings, origin: "plugin"}
			var log strings.Builder
			s, err := planned.Open(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
			if err != nil {
				t.Fatal(err)
			}
			s.fallback.disk = disk
			if s.Unwritable() {
				t.Error("the plugin's own gauge is overruled")
			}
			plugin.older.Store(true)
			plugin.disk.fails = errDisk // a replacement ends the epoch
			u := newUser(t, s, 1)
			u.must(create)
			if err := u.answered(1); err != nil {
				t.Fatal(err)
			}
			crowded := s.Unwritable()
			if _, err := s.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if told := strings.Contains(log.String(), lacksReserve); crowded != (disk != nil) || told == crowded {
				t.Errorf("crowded is %t, and the log says %q", crowded, log.String())
			}
		})
	}
}
