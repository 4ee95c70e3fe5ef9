package sqlite

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
)

func TestSpaceReturnsWithinAMinute(t *testing.T) {
	for name, c := range map[string]struct {
		prepare []string // before the records are written
		restart bool
	}{
		"idle":                       {},
		"restarted":                  {restart: true},
		"made by an earlier release": {prepare: []string{"PRAGMA auto_vacuum = NONE; VACUUM"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				settings := subject.Settings(t)
				store, opening := subject.Open(t, settings)
				defer func() { _, _ = store.Close(context.Background()) }()
				execute(t, settings, c.prepare...)
				w := rowtest.NewWriter(store, opening, 0)
				w.Must(t, rowtest.Create(logs[0]), w.Append(logs[0], 1000, 12_000))
				w.Must(t, storage.Op{Kind: storage.TruncateBefore, Log: logs[0], Seq: 991})
				if c.restart {
					if _, err := store.Close(t.Context()); err != nil {
						t.Fatal(err)
					}
					store, _ = subject.Open(t, settings)
				}
				time.Sleep(time.Minute)
				size := int64(0)
				for _, end := range []string{"", "-wal"} {
					if info, err := os.Stat(fileOf(t, settings) + end); err == nil {
						size += info.Size()
					}
				}
				if rows := count(t, settings, "{records}"); size > 512<<10 || rows != 10 {
					t.Errorf("%d bytes of files for %d rows of 12,000", size, rows)
				}
			})
		})
	}
}
