package accountserver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fsnotify/fsnotify"
)

// debounce is the delay between a change and reading the file, because tools write files in several steps.
const debounce = 50 * time.Millisecond

// watcher detects changes to files.
type watcher struct {
	layout
	notify *fsnotify.Watcher
	// known returns the files that were read already.
	known func() []string
	// changed receives the paths of files that may have been written, removed or renamed. Calls do not overlap.
	changed func(paths []string)
	failed  func(error)
}

// watch starts watching a folder, including the operator's file in an nsc folder. Read the folder afterwards, so that
// no change is missed.
func watch(l layout) (*watcher, error) {
	notify, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, fmt.Errorf("watching %s: %w", l.root, err)
	}
	w := &watcher{layout: l, notify: notify}
	folders, err := w.watchParent()
	if l.nsc {
		folders = append(folders, l.root)
	}
	for i := 0; err == nil && i < len(folders); i++ {
		err = notify.Add(folders[i])
	}
	if err != nil {
		notify.Close()
		return nil, fmt.Errorf("watching %s: %w", l.root, err)
	}
	return w, nil
}

// watchParent watches the parent, and only then lists the folders. So a new folder is either listed or reported.
func (w *watcher) watchParent() (folders []string, err error) {
	if err := w.notify.Add(w.parent()); err != nil {
		return nil, &os.PathError{Op: "open", Path: w.parent(), Err: err}
	}
	return w.folders()
}

// run reports changes until ctx ends.
func (w *watcher) run(ctx context.Context) {
	defer w.notify.Close()
	waiting := make(map[string]bool)
	settled := time.NewTimer(0)
	defer settled.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case event := <-w.notify.Events:
			if event.Name == w.root && (event.Has(fsnotify.Remove) || event.Has(fsnotify.Rename)) {
				w.failed(fmt.Errorf("watching %s: it was removed, changes are no longer detected", event.Name))
			}
			idle := len(waiting) == 0
			for _, path := range w.affectedFiles(event) {
				waiting[path] = true
			}
			if idle && len(waiting) > 0 {
				settled.Reset(debounce)
			}
		case err := <-w.notify.Errors:
			w.failed(fmt.Errorf("watching %s: %w", w.root, err))
			if errors.Is(err, fsnotify.ErrEventOverflow) {
				w.changed(w.allFiles())
			}
		case <-settled.C:
			paths := slices.Sorted(maps.Keys(waiting))
			clear(waiting)
			w.changed(paths)
		}
	}
}

// affectedFiles returns the files that an event affects.
func (w *watcher) affectedFiles(event fsnotify.Event) []string {
	if w.isAccountFile(event.Name) || event.Name == w.operator() {
		return []string{event.Name}
	}
	// Kubernetes updates a volume by replacing one link, through which all files lead.
	if event.Has(fsnotify.Create) && (event.Name == w.parent() || isLink(event.Name)) {
		return w.allFiles()
	}
	if !w.isSubfolder(event.Name) {
		return nil
	}
	if event.Has(fsnotify.Remove) || event.Has(fsnotify.Rename) {
		return slices.DeleteFunc(w.known(), func(path string) bool { return filepath.Dir(path) != event.Name })
	}
	if info, err := os.Stat(event.Name); err != nil || !info.IsDir() || !event.Has(fsnotify.Create) {
		return nil
	}
	err := w.notify.Add(event.Name)
	var files []string
	if err == nil {
		files, err = w.files(event.Name)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		w.failed(fmt.Errorf("watching %s: %w", event.Name, err))
	}
	return files
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&os.ModeSymlink != 0
}

// allFiles is rescan with the operator's file of an nsc folder.
func (w *watcher) allFiles() []string {
	paths := w.rescan()
	if w.nsc {
		paths = append(paths, w.operator())
	}
	return paths
}

// rescan watches all folders and returns all files, including known ones that no longer exist.
func (w *watcher) rescan() []string {
	all := w.known()
	folders, err := w.watchParent()
	if err != nil {
		w.failed(err)
	}
	for _, folder := range folders {
		err := w.notify.Add(folder)
		var files []string
		if err == nil {
			files, err = w.files(folder)
		}
		if err != nil {
			w.failed(err)
		}
		all = append(all, files...)
	}
	return all
}
