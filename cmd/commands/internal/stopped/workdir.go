package stopped

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/statelock"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// ErrWorkdir means that a relative path may not lead to the server's data from this working directory.
var ErrWorkdir = errors.New("run the command in the server's working directory, or make the path absolute")

// Workdir is what is known of whether the command runs in the server's working directory. The zero value says that it
// does.
type Workdir struct {
	objection string // why it does not; empty if nothing speaks against it
	configDir string // set if nothing speaks for it either
	presumed  bool   // it is a usual place, but no server has recorded it
	// serverDir is where the server has run, if that is another folder. A path that leads to the same place from both
	// is fine, as with releases that share their data.
	serverDir string
}

// ExamineWorkdir looks for the traces that the server of a file has left. running says whether a daemon runs with it.
func ExamineWorkdir(file, storeDir string, running bool) Workdir {
	configDir := filepath.Dir(file)
	isHere := func(dir string) bool { return storedir.SameFile(dir, ".") }
	relative := storeDir != "" && !filepath.IsAbs(storeDir)
	record, found := storedir.ReadWorkdir(storeDir)
	if found && !IsAbsent(record.Dir) {
		ranHere := isHere(record.Dir)
		isOwn := !relative || isHere(configDir) || isServerOf(record, file, storeDir, running)
		switch lastRun := "the server has last run in " + record.Dir; {
		case ranHere && isOwn:
			return Workdir{}
		case ranHere:
			return Workdir{objection: "that belongs to the server of " + record.File +
				" (an edited copy of that file must be in this folder)"}
		case isOwn:
			return Workdir{objection: lastRun, serverDir: record.Dir}
		default:
			return Workdir{objection: lastRun}
		}
	}
	// The server is new, was moved, or has last run an earlier release.
	nearStoreDir := filepath.IsAbs(storeDir) && (isHere(storeDir) || isHere(filepath.Dir(filepath.Clean(storeDir))))
	switch {
	case found && relative && isHere(configDir) && !running: // the release in which it has run was deleted
		return Workdir{}
	case (isHere(configDir) || nearStoreDir) && !running:
		return Workdir{presumed: true}
	case !relative:
		return Workdir{configDir: configDir}
	case !mayListLogs(storeDir):
		return Workdir{objection: "no server has stored anything there"}
	case !isHere(configDir) && mayListLogs(filepath.Join(configDir, storeDir)):
		return Workdir{objection: "there is also " + Absolute(filepath.Join(configDir, storeDir))}
	}
	return Workdir{}
}

// isServerOf reports whether the record in a relative store directory is that of the server of a file.
func isServerOf(record storedir.Workdir, file, storeDir string, running bool) bool {
	if !configured.IsOtherFile(record.File, file) {
		return true
	}
	besideFile := filepath.Join(filepath.Dir(file), storeDir)
	hasOwnServer := running || mayListLogs(besideFile) && !storedir.SameFile(besideFile, storeDir)
	return !hasOwnServer && (sameContent(record.File, file) || isOfAnotherRelease(record.File, file))
}

// isOfAnotherRelease reports whether file is the recorded one of another release: its path has a link such as
// "current", and the recorded path differs only in a sibling of that link's target. The path may also be relative to a
// working directory that is such a sibling.
func isOfAnotherRelease(recorded, file string) bool {
	resolvedFile, fileErr := filepath.EvalSymlinks(filepath.Dir(Absolute(file)))
	resolvedRecord, recordErr := filepath.EvalSymlinks(filepath.Dir(recorded))
	if fileErr != nil || recordErr != nil || filepath.Base(recorded) != filepath.Base(file) {
		return false
	}
	release, former := resolvedFile, resolvedRecord
	for filepath.Base(release) == filepath.Base(former) && release != filepath.Dir(release) {
		release, former = filepath.Dir(release), filepath.Dir(former)
	}
	if filepath.Dir(release) != filepath.Dir(former) {
		return false
	}
	return storedir.SameFile(release, ".") || hasLinkTo(Absolute(file), release)
}

// hasLinkTo reports whether one of the folders of a path is a link to target.
func hasLinkTo(path, target string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		info, err := os.Lstat(path)
		if err == nil && info.Mode()&fs.ModeSymlink != 0 && storedir.SameFile(path, target) {
			return true
		}
	}
	return false
}

// Doubt adds an objection, unless there is evidence that this is the server's working directory.
func (w Workdir) Doubt(objection string) Workdir {
	if w.presumed {
		return Workdir{objection: objection}
	}
	return w
}

// Check fails with ErrWorkdir if one of the paths of a setting may not be the one that the server uses.
func (w Workdir) Check(setting string, paths ...string) error {
	for _, path := range paths {
		if objection := w.objectionTo(path); objection != "" {
			return fmt.Errorf("%s has a relative path, which leads to %s from here, but %s: %w",
				setting, Absolute(path), objection, ErrWorkdir)
		}
	}
	return nil
}

// CheckStores is Check for the paths of stores.
func (w Workdir) CheckStores(stores ...store.Planned) error {
	for _, p := range stores {
		if err := w.Check(fmt.Sprintf("store %q", p.Name), p.Paths()...); err != nil {
			return err
		}
	}
	return nil
}

func (w Workdir) objectionTo(path string) string {
	switch besideConfig := filepath.Join(w.configDir, path); {
	case path == "" || filepath.IsAbs(path):
		return ""
	case w.serverDir != "" && leadsToSamePlace(w.serverDir, path):
		return ""
	case w.configDir == "":
		return w.objection
	case IsAbsent(path):
		return "that does not exist"
	case configured.IsOtherFile(besideConfig, path):
		return "there is also " + Absolute(besideConfig)
	}
	return ""
}

// leadsToSamePlace reports whether a relative path means the same from a folder as from here. It need not exist.
func leadsToSamePlace(dir, path string) bool {
	there := func(path string) string { return dir + string(filepath.Separator) + path } // ".." may follow a link
	for IsAbsent(path) && IsAbsent(there(path)) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return storedir.SameFile(there(path), path)
}

func sameContent(a, b string) bool {
	textA, errA := os.ReadFile(a)
	textB, errB := os.ReadFile(b)
	return errA == nil && errB == nil && bytes.Equal(textA, textB)
}

func mayListLogs(storeDir string) bool {
	info, err := os.Stat(filepath.Join(storeDir, storedir.Catalogue))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size() > 0
}

// IsUnused reports whether no server or command has opened a state directory.
func IsUnused(dir string) bool {
	return IsAbsent(filepath.Join(dir, statelock.Name)) && IsAbsent(filepath.Join(dir, storedir.Catalogue))
}

// IsAbsent reports whether a path certainly does not exist.
func IsAbsent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// NearestExisting returns a path, or the folder in which its missing part would be created.
func NearestExisting(path string) string {
	for IsAbsent(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
}

// Absolute returns a path for a message.
func Absolute(path string) string {
	return abspath.OrGiven(path)
}
