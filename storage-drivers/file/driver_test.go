package file

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// settings makes settings of a fresh store, with small files so that much happens to them.
func settings(t testing.TB, more map[string]any) string {
	t.Helper()
	all := map[string]any{"dir": t.TempDir(), "journal_size": 64 << 10, "segment_size": 16 << 10, "max_open_files": 2}
	maps.Copy(all, more)
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestConformance(t *testing.T) {
	for name, variant := range map[string]struct {
		class storage.Class
		more  map[string]any
	}{
		"synced":      {storage.SurvivesPower, nil},
		"by interval": {storage.SurvivesProcess, map[string]any{"sync": "interval", "sync_interval": "1ms"}},
		"large files": {storage.SurvivesPower, map[string]any{"journal_size": 256 << 10, "segment_size": 1 << 20, "max_open_files": 100}},
	} {
		t.Run(name, func(t *testing.T) {
			s := suite(variant.class, variant.more)
			s.Slow = name != "synced"
			storagetest.Run(t, s)
		})
	}
}

func TestConformanceCompressed(t *testing.T) {
	testsize.ExtendedOnly(t)
	s := suite(storage.SurvivesPower, map[string]any{"compression": "s2"})
	s.Damage = nil // no record can be damaged alone: see TestDamageInACompressedSegment
	s.Slow = true
	storagetest.Run(t, s)
}

func suite(class storage.Class, more map[string]any) storagetest.Suite {
	return storagetest.Suite{
		Driver:   Driver{},
		Settings: func(t testing.TB) string { return settings(t, more) },
		Invalid: map[string]string{
			"no directory":        `{}`,
			"unknown field":       `{"dir": "/data", "path": "x"}`,
			"unknown sync":        `{"dir": "/data", "sync": "never"}`,
			"unknown compression": `{"dir": "/data", "compression": "zip"}`,
			"a tiny journal":      `{"dir": "/data", "journal_size": 1000}`,
			"negative reserve":    `{"dir": "/data", "reserve": -1}`,
			"no interval":         `{"dir": "/data", "sync": "interval", "sync_interval": "0s"}`,
		},
		Class:     class,
		Histories: testsize.Pick(4, 20), Steps: 40, Workers: 8,
		Damage: damage,
	}
}

// damage changes the last byte of a record, wherever a file holds it.
func damage(t testing.TB, text string, log storage.LogID, seq uint64) {
	t.Helper()
	var parsed struct{ Dir string }
	if err := json.Unmarshal([]byte(text), &parsed); err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(parsed.Dir, segmentsDir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, name := range names {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		life := binary.LittleEndian.Uint64(content[48:])
		if storage.LogID(content[24:40]) != log {
			continue
		}
		for at := segment.Page; at < len(content); at++ {
			var r storage.Record
			size, ok := frame.RecordSize(content[at:])
			if ok && frame.Parse(content[at:at+size], seq, uint32(life)^uint32(life>>32), &r) {
				content[at+size-1] ^= 1
				found++
				break
			}
		}
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if found == 0 {
		t.Fatalf("record %d of log %v is in none of %d files", seq, log, len(names))
	}
}

// A directory with streams of nats-server must stay as it is.
func TestForeignDirectory(t *testing.T) {
	for _, layout := range []string{
		"jetstream/$G/streams/ORDERS/msgs", "jetstream/SHOP/streams/ORDERS", "$G/streams/ORDERS/msgs", "streams/ORDERS/msgs",
	} {
		t.Run(layout, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.MkdirAll(filepath.Join(dir, layout), 0o700); err != nil {
				t.Fatal(err)
			}
			if layout == "streams/ORDERS/msgs" {
				if err := os.WriteFile(filepath.Join(dir, "streams/ORDERS/meta.inf"), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, err := open(t, Driver{}, settings(t, map[string]any{"dir": dir}))
			if !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "nats stream backup") {
				t.Fatalf("opened with %v", err)
			}
			entries, err := os.ReadDir(dir)
			if err != nil || len(entries) != 1 {
				t.Errorf("the directory holds %v now, %v", entries, err)
			}
		})
	}
}

func open(t testing.TB, d Driver, text string) (storage.Store, error) {
	t.Helper()
	read, err := conformance.Settings(t, table, text)
	if err != nil {
		t.Fatal(err)
	}
	store, _, err := d.Open(t.Context(), read, new(conformance.Host))
	return store, err
}

func TestFullDiskHasAName(t *testing.T) {
	if err := diskError(syscall.ENOSPC); !errors.Is(err, storage.ErrFull) || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a full disk is %v", err)
	}
	if err := diskError(syscall.EIO); errors.Is(err, storage.ErrFull) {
		t.Errorf("an I/O error is %v", err)
	}
}
