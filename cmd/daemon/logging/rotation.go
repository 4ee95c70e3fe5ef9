package logging

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// backupTime is the layout of the time in a backup's name.
const backupTime = "2006.01.02.15.04.05.000000000"

// rotate renames the file to a backup, starts a new one and removes surplus backups. A failure is logged, and retried
// when the file has grown by the limit again.
func (f *file) rotate() {
	backup := f.backupName()
	err, what := f.out.Close(), "close"
	f.out = nil
	if err == nil {
		err, what = os.Rename(f.path, backup), "rename"
	}
	if err != nil {
		f.next = f.size + f.limit
		f.insert(levelError, "Unable to %s logfile for rotation (%v), will attempt next rotation at size %d",
			what, err, f.next)
		return
	}
	f.next, f.size = f.limit, 0
	f.purge()
	f.insert(levelInfo, "Rotated log, backup saved as %q", backup)
}

// backupName returns an unused name for a backup.
func (f *file) backupName() string {
	for at := f.now(); ; at = at.Add(1) {
		name := f.path + "." + at.Format(backupTime)
		if _, err := os.Lstat(name); err != nil {
			return name
		}
	}
}

// purge removes the oldest backups when there are more files than are to be kept.
func (f *file) purge() {
	if f.keep <= 0 {
		return
	}
	names, err := f.backups()
	if err != nil {
		f.insert(levelError, "Unable to list backup log files (%v), will attempt next rotation", err)
		return
	}
	surplus := max(len(names)-(f.keep-1), 0)
	for _, name := range slices.Backward(names[:surplus]) {
		if err := os.Remove(filepath.Join(filepath.Dir(f.path), name)); err != nil {
			f.insert(levelError, "Unable to remove backup log file %q (%v), will attempt next rotation", name, err)
			continue
		}
		f.insert(levelInfo, "Purged log file %q", name)
	}
}

// backups returns the names of the backups, oldest first.
func (f *file) backups() ([]string, error) {
	entries, err := os.ReadDir(filepath.Dir(f.path))
	if err != nil {
		return nil, err
	}
	made := make(map[string]time.Time)
	var names []string
	for _, e := range entries {
		stamp, ok := strings.CutPrefix(e.Name(), filepath.Base(f.path)+".")
		if !ok {
			continue
		}
		// A fraction of any length may follow the seconds.
		at, err := time.ParseInLocation("2006.01.02.15.04.05", stamp, time.Local)
		if err != nil {
			continue
		}
		made[e.Name()] = at
		names = append(names, e.Name())
	}
	slices.SortFunc(names, func(a, b string) int { return made[a].Compare(made[b]) })
	return names, nil
}
