package headroom

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// The drivers whose use of space is known.
const (
	fileDriver   = "file"
	sqliteDriver = "sqlite"
)

// The bounds of the reserves, in bytes.
const (
	maxFileReserve   = 768 << 20
	minSQLiteReserve = 40 << 20
	maxSQLiteReserve = 512 << 20
)

// Store is a store of a server. Its path is empty unless it is in files.
type Store struct{ Name, Driver, Path string }

// Disk is a place where a server needs free space: a store, or the store directory.
type Disk struct {
	Store  string `json:"store,omitempty"` // empty for the store directory
	Driver string `json:"driver,omitempty"`
	// Path is absolute. It is the nearest existing folder if the store has not been created.
	Path string `json:"path"`
	// Data is the size of the store's files. For the store directory it is the sum of all stores.
	Data int64 `json:"data"`
	// LimitShare is the free space that the default of max_file needs for each byte of data.
	LimitShare float64 `json:"limit_share,omitempty"`
	// Capacity and Free are as [Measure] has found them.
	Capacity int64 `json:"capacity"`
	Free     int64 `json:"free"`
}

// Disks are the places of one server. The last one is its store directory.
type Disks []Disk

// Measure describes the stores of a server with a configuration.
func Measure(o *config.Options, stores []Store) (all Disks) {
	directory := Disk{Path: nearestExisting(store.Directory(o)), LimitShare: limitShare(o)}
	for _, s := range stores {
		if s.Path == "" {
			continue
		}
		d := Disk{Store: s.Name, Driver: s.Driver, Path: nearestExisting(s.Path), Data: sizeOfStore(s.Path)}
		directory.Data += d.Data
		all = append(all, d)
	}
	if len(all) == 0 && !configured.StoreDir(o) {
		return nil
	}
	all = append(all, directory)
	for i := range all {
		all[i].Capacity, all[i].Free = diskspace.Of(all[i].Path)
	}
	return all
}

// limitShare solves max_file >= data for the free space. That default is three quarters of the free space, plus three
// quarters of the streams that are not replicated.
func limitShare(o *config.Options) float64 {
	switch {
	case !configured.JetStream(o) || o.JetStream.MaxFile != config.Unset:
		return 0
	case configured.Replicated(o):
		return 4.0 / 3
	}
	return 1.0 / 3
}

func nearestExisting(path string) string {
	path = abspath.OrGiven(path)
	for path != filepath.Dir(path) {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		path = filepath.Dir(path)
	}
	return path
}

// sizeOfStore measures a SQLite file, or the entries of a directory that belong to a file store.
func sizeOfStore(path string) (size int64) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return diskspace.Size(path, path+"-wal")
	}
	for _, entry := range entries {
		if storedir.IsOfFileStore(entry.Name()) {
			size += diskspace.Size(filepath.Join(path, entry.Name()))
		}
	}
	return size
}

// Folder returns the path, or its folder if it is a file.
func (d Disk) Folder() string {
	if info, err := os.Stat(d.Path); err == nil && !info.IsDir() {
		return filepath.Dir(d.Path)
	}
	return d.Path
}

// reserve returns the free space below which the server refuses publishes, once its data has grown by some bytes.
func (d Disk) reserve(capacity, growth int64) int64 {
	data := d.Data + growth
	switch {
	case d.Store == "":
		return int64(d.LimitShare * float64(data))
	case d.Driver == sqliteDriver:
		return min(maxSQLiteReserve, max(data/4, min(minSQLiteReserve, data*3/2)))
	}
	return min(maxFileReserve, capacity/8, data/4)
}

// Find returns the place of a store, or nil.
func (all Disks) Find(store string) *Disk {
	for i := range all {
		if all[i].Store == store {
			return &all[i]
		}
	}
	return nil
}

// The bytes that a record takes besides its subject, header and payload.
const (
	fileRecordOverhead   = 16
	sqliteRecordOverhead = 48
)

// SizeOf estimates the space that a log takes in the store. It returns 0 if that is unknown, as for a store that moves
// its messages elsewhere.
func (d Disk) SizeOf(l storage.LogState) int64 {
	switch d.Driver {
	case fileDriver:
		return int64(l.Bytes + l.Count*fileRecordOverhead)
	case sqliteDriver:
		return int64(l.Bytes + l.Count*sqliteRecordOverhead)
	}
	return 0
}

// SpaceError means that a disk has too little free space.
type SpaceError struct {
	Path         string
	Free, Needed int64
	// Reserve is what the server needs in addition. It is 0 if even Needed does not fit.
	Reserve int64
}

func (e *SpaceError) Error() string {
	text := fmt.Sprintf("there is not enough space: it needs about %s on the disk of %s, which has %s free",
		format(e.Needed), e.Path, format(e.Free))
	if e.Reserve > 0 {
		text += fmt.Sprintf(", and the server needs %s of that to accept publishes", format(e.Reserve))
	}
	return text
}

func format(bytes int64) string { return bytesize.Format(uint64(max(bytes, 0))) }

// CheckGrowth returns a [*SpaceError] if the stores cannot grow by the given bytes, or if the server would then refuse
// publishes. It reports the first of these causes if both apply.
func (all Disks) CheckGrowth(growth map[string]int64) error {
	var crowded error
	for _, d := range all {
		var needed int64
		for _, other := range all {
			if sameDisk(d.Path, other.Path) {
				needed += max(growth[other.Store], 0)
			}
		}
		capacity, free := diskspace.Of(d.Path)
		switch reserve := d.reserve(capacity, needed); {
		case capacity == 0 || needed == 0:
		case needed+margin(capacity) > free:
			return &SpaceError{Path: d.Path, Free: free, Needed: needed + margin(capacity)}
		case needed+reserve > free && crowded == nil:
			crowded = &SpaceError{Path: d.Path, Free: free, Needed: needed, Reserve: reserve}
		}
	}
	return crowded
}

// CheckMeasured is CheckGrowth for a new log on another machine, by the figures of [Measure].
func (all Disks) CheckMeasured(store string, l storage.LogState) error {
	target := all.Find(store)
	if target == nil || target.Capacity == 0 {
		return nil
	}
	needed := target.SizeOf(l)
	reserve := target.reserve(target.Capacity, needed)
	if directory := all.Find(""); directory != nil && directory.Capacity == target.Capacity {
		reserve = max(reserve, directory.reserve(directory.Capacity, needed))
	}
	if needed > 0 && needed+reserve > target.Free {
		return &SpaceError{Path: target.Path, Free: target.Free, Needed: needed, Reserve: reserve}
	}
	return nil
}

// sameDisk reports whether two paths share their free space. Subvolumes and overlays do, with different device numbers.
func sameDisk(a, b string) bool {
	if sameDevice(a, b) {
		return true
	}
	capacityA, freeA := diskspace.Of(a)
	capacityB, freeB := diskspace.Of(b)
	return capacityA > 0 && capacityA == capacityB && freeA == freeB && freeA < capacityA
}
