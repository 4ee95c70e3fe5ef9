package stan

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

const hugeSize = 64 << 20

// huge creates a sparse file that begins with head, and returns its folder.
func huge(t *testing.T, dir, name string, head []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, head, 0o600), os.Truncate(path, hugeSize))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// It is not parallel, because it counts the allocations of the process.
func TestDamagedSizesCostNoMemory(t *testing.T) {
	db := append(sampleLog(), make([]byte, hugeSize)...)
	little.PutUint32(db[4*1024+12:], hugeSize/1024-8) // the overflow of the first leaf
	for name, test := range map[string]struct {
		read func(dir string) error
		want string
	}{
		"a record": {want: "corrupted data", read: func(dir string) error {
			head := little.AppendUint32(little.AppendUint32(nil, fileVersion), hugeSize-100)
			s := &fileSource{dir, os.DirFS(huge(t, dir, "msgs.1.dat", head))}
			f := s.openRecords("msgs.1.dat", false, new(Options))
			f.next()
			return f.close()
		}},
		"the metadata of a snapshot": {want: "exceed the limit", read: func(dir string) error {
			_, err := new(raftLog).restoreSnapshot(huge(t, dir, "1/meta.json", nil))
			return err
		}},
		"a snapshot": {want: "corrupted data", read: func(dir string) error {
			huge(t, dir, "1/state.bin", nil)
			if err := os.WriteFile(filepath.Join(dir, "1/meta.json"), []byte(`{"Index":1}`), 0o600); err != nil {
				return err
			}
			_, err := new(raftLog).restoreSnapshot(dir)
			return err
		}},
		"a page of the log, whose entry is intact": {want: "<nil>", read: func(string) error {
			b, err := openBolt(bytes.NewReader(db), int64(len(db)))
			if err != nil {
				return err
			}
			return b.each(raftLogBucket, func(_, _ []byte, _ uint64) error { return nil })
		}},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := test.read(t.TempDir())
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; testsize.MeasuresMemory() && allocated > hugeSize/8 {
			t.Errorf("%s: %d bytes were allocated", name, allocated)
		}
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}
