package logging

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// content reads a file.
func content(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// backupsOf returns the paths of the backups of a log file, oldest first.
func backupsOf(t *testing.T, path string) []string {
	t.Helper()
	names, err := filepath.Glob(path + ".*")
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	if err := os.WriteFile(path, []byte("before\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	stderr := transcript.New()
	l := opened(t, config.Logging{File: path, Syslog: true, RemoteSyslog: "udp://127.0.0.1:1"}, stderr)
	l.Noticef("behind")
	l.Debugf("not wanted")
	if got := content(t, path); got != "before\n[7] [INF] behind\n" {
		t.Errorf("the file holds %q", got)
	}
	if stderr.String() != "" {
		t.Errorf("stderr has %q", stderr)
	}
	created := filepath.Join(t.TempDir(), "new.log")
	opened(t, config.Logging{File: created}, stderr)
	if info, err := os.Stat(created); err != nil || runtime.GOOS != "windows" && info.Mode().Perm()&^0o640 != 0 {
		t.Errorf("%v, mode %v", err, info.Mode())
	}
}

func TestFileThatCannotBeOpened(t *testing.T) {
	_, err := Open(&config.Logging{File: filepath.Join(t.TempDir(), "no", "server.log")}, process(nil))
	if err == nil || !strings.HasPrefix(err.Error(), "error opening file: open ") {
		t.Errorf("error %v", err)
	}
}

func TestRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	l := opened(t, config.Logging{File: path, SizeLimit: 100, Debug: true}, transcript.New())
	var want strings.Builder
	for i := range 40 {
		// Debugging lines, so that a batch may hold the lines of several files.
		l.Debugf("line %02d", i)
		fmt.Fprintf(&want, "[7] [DBG] line %02d\n", i)
	}
	l.Close()
	stamp := regexp.MustCompile(`^\.\d{4}\.\d\d\.\d\d\.\d\d\.\d\d\.\d\d\.\d{9}$`)
	first := regexp.MustCompile(`^\[7\] \[INF\] Rotated log, backup saved as "(.*)"\n`)
	var got strings.Builder
	previous := ""
	backups := backupsOf(t, path)
	for i, name := range append(backups, path) {
		text := content(t, name)
		if name != path && !stamp.MatchString(strings.TrimPrefix(name, path)) {
			t.Errorf("a backup is called %q", name)
		}
		if i > 0 {
			if m := first.FindStringSubmatch(text); m == nil || m[1] != previous {
				t.Errorf("%s begins with %.120q, want that %s was rotated", name, text, previous)
			}
		}
		text = first.ReplaceAllString(text, "")
		got.WriteString(text)
		last := strings.LastIndex(strings.TrimSuffix(text, "\n"), "\n") + 1
		if size := len(content(t, name)); name != path && (size <= 100 || i > 0 && len(text) > 0 && size-len(text[last:]) > 100 && last > 0) {
			t.Errorf("%s has %d bytes", name, size)
		}
		previous = name
	}
	if len(backups) < 5 {
		t.Errorf("only %d backups", len(backups))
	}
	if got.String() != want.String() {
		t.Errorf("logged\n%s, want\n%s", got.String(), want.String())
	}
}

// A limit that no line fits in rotates with each line, and does not end in a loop.
func TestRotationWithATinyLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	l := opened(t, config.Logging{File: path, SizeLimit: 1, MaxFiles: 3}, transcript.New())
	for i := range 5 {
		l.Noticef("line %d", i)
	}
	l.Close()
	backups := backupsOf(t, path)
	if len(backups) != 2 {
		t.Fatalf("%d backups: %q", len(backups), backups)
	}
	for i, name := range backups {
		if text := content(t, name); !strings.HasSuffix(text, fmt.Sprintf("[7] [INF] line %d\n", 3+i)) {
			t.Errorf("%s holds %q", name, text)
		}
	}
	want := fmt.Sprintf("[7] [INF] Rotated log, backup saved as %q\n[7] [INF] Purged log file \"server.log.", backups[1])
	if text := content(t, path); !strings.HasPrefix(text, want) {
		t.Errorf("the file begins with %q, want %q", text, want)
	}
}

func TestPurge(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	// Fractions of any length count, other files do not.
	old := []string{".2020.01.02.03.04.05.1", ".2020.01.02.03.04.05.123456", ".2020.01.02.03.04.05", ".2021.01.02.03.04.05.999999999"}
	foreign := []string{".2020.01.02", ".gz", "2020.01.02.03.04.05.1", ".2020.13.02.03.04.05.1"}
	for _, suffix := range append(slices.Clone(old), foreign...) {
		if err := os.WriteFile(path+suffix, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l := opened(t, config.Logging{File: path, SizeLimit: 10, MaxFiles: 3}, transcript.New())
	l.Noticef("long enough")
	l.Close()
	exists := func(suffix string) bool { _, err := os.Stat(path + suffix); return err == nil }
	for _, suffix := range foreign {
		if !exists(suffix) {
			t.Errorf("%q was removed", suffix)
		}
	}
	for i, suffix := range old {
		if exists(suffix) != (i == 3) {
			t.Errorf("%q is there: %v", suffix, exists(suffix))
		}
	}
	text := content(t, path)
	var purged []string
	for _, m := range regexp.MustCompile(`\[INF\] Purged log file "server\.log(.*)"`).FindAllStringSubmatch(text, -1) {
		purged = append(purged, m[1])
	}
	if want := []string{old[2], old[0], old[1]}; !slices.Equal(purged, want) {
		t.Errorf("purged %q, want %q, in\n%s", purged, want, text)
	}
}

func TestLargeFileAtTheStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	before := strings.Repeat("x", 1000) + "\n"
	if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
		t.Fatal(err)
	}
	l := opened(t, config.Logging{File: path, SizeLimit: 1000}, transcript.New())
	l.Noticef("new")
	l.Close()
	backups := backupsOf(t, path)
	if len(backups) != 1 || content(t, backups[0]) != before+"[7] [INF] Rotating logfile...\n" {
		t.Errorf("backups %q", backups)
	}
	if got := content(t, path); !strings.HasSuffix(got, "\"\n[7] [INF] new\n") {
		t.Errorf("the file holds %q", got)
	}
}

// A rotation that fails is told in the file that goes on, and tried again later.
func TestRotationThatFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	f, err := openFile(path, 1000, 0) // with room for an error that quotes two paths
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	add := func(text string) {
		t.Helper()
		f.add(entry{level: levelInfo, text: []byte(text)}, plain{pid: 7})
		if err := f.flush(); err != nil {
			t.Fatal(err)
		}
	}
	f.path = filepath.Join(t.TempDir(), "no", "server.log") // nothing can be renamed to that
	long := strings.Repeat("x", 1000)
	f.add(entry{level: levelInfo, text: []byte(long)}, plain{pid: 7})
	if err := f.flush(); err == nil {
		t.Error("a file was created in a directory that does not exist")
	}
	f.path = path
	add("next")
	want := regexp.MustCompile(`^\[7\] \[INF\] x{1000}\n\[7\] \[ERR\] Unable to rename logfile for rotation \(rename .*\), will attempt next rotation at size 2011\n\[7\] \[INF\] next\n$`)
	if got := content(t, path); !want.MatchString(got) {
		t.Errorf("the file holds %q", got)
	}
	add(long)
	if backups := backupsOf(t, path); len(backups) != 1 {
		t.Errorf("backups %q", backups)
	}
}

func TestReopen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	l := opened(t, config.Logging{File: path, SizeLimit: 1000, MaxFiles: 2}, transcript.New())
	for i := range 2 {
		l.Noticef("before %d", i)
		moved := fmt.Sprint(path, ".", i)
		if err := os.Rename(path, moved); err != nil {
			t.Skip("an open file cannot be renamed here:", err)
		}
		l.Noticef("moved %d", i)
		l.Reopen()
		l.Noticef("after %d", i)
		if got, want := content(t, moved), fmt.Sprintf("[7] [INF] before %d\n[7] [INF] moved %d\n", i, i); !strings.HasSuffix(got, want) {
			t.Errorf("the old file holds %q, want %q", got, want)
		}
		if got, want := content(t, path), fmt.Sprintf("[7] [INF] File log re-opened\n[7] [INF] after %d\n", i); got != want {
			t.Errorf("the new file holds %q, want %q", got, want)
		}
	}
	// What was configured still holds, for one backup besides the two files above.
	for range 4 {
		l.Noticef("%s", strings.Repeat("x", 1000))
	}
	if backups := backupsOf(t, path); len(backups) != 3 {
		t.Errorf("backups after a reopen: %q", backups)
	}
}

func TestReopenThatFails(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "logs")
	path := filepath.Join(folder, "server.log")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	l := opened(t, config.Logging{File: path}, transcript.New())
	moved := folder + ".moved"
	if err := os.Rename(folder, moved); err != nil {
		t.Skip("a folder with an open file cannot be renamed here:", err)
	}
	l.Reopen()
	l.Noticef("still here")
	got := content(t, filepath.Join(moved, "server.log"))
	want := regexp.MustCompile(`^\[7\] \[ERR\] File log not re-opened: error opening file: open .*\n\[7\] \[INF\] still here\n$`)
	if !want.MatchString(got) {
		t.Errorf("the old file holds %q", got)
	}
}

func TestReopenOfNoFile(t *testing.T) {
	stderr := transcript.New()
	opened(t, config.Logging{}, stderr).Reopen()
	if stderr.String() != "[7] [INF] File log re-open ignored, not a file logger\n" {
		t.Errorf("logged %q", stderr)
	}
}

// A log whose directory is deleted goes on when the directory is back.
func TestFolderThatVanishes(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "logs")
	path := filepath.Join(folder, "server.log")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	stderr := transcript.New()
	l := openedToFail(t, config.Logging{File: path}, stderr)
	l.Noticef("before")
	waitUntil(t, func() bool { return strings.Contains(content(t, path), "before\n") })
	if err := os.RemoveAll(folder); err != nil {
		t.Skip("an open file cannot be deleted here:", err)
	}
	for i := range 3 {
		l.Noticef("away %d", i)
	}
	if got := stderr.WaitFor(t, "cannot write the log: error opening file: open "+path); strings.Count(got, "\n") != 1 {
		t.Errorf("stderr has %q", got)
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	settled := func() bool {
		text, err := os.ReadFile(path)
		return err == nil && strings.Contains(string(text), "The log could not be written for ")
	}
	waitUntil(t, settled)
	l.Noticef("back")
	waitUntil(t, func() bool { return strings.Contains(content(t, path), "back\n") })
	got := content(t, path)
	for _, line := range []string{"away 0\n", "away 1\n", "away 2\n", "back\n"} {
		if strings.Count(got, "[7] [INF] "+line) != 1 {
			t.Errorf("%q is not once in %q", line, got)
		}
	}
	if strings.Count(stderr.String(), "\n") != 1 {
		t.Errorf("stderr has %q", stderr)
	}
}

// A file that was deleted alone is created again at once.
func TestFileThatVanishes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	stderr := transcript.New()
	l := opened(t, config.Logging{File: path}, stderr)
	l.Noticef("before")
	if err := os.Remove(path); err != nil {
		t.Skip("an open file cannot be deleted here:", err)
	}
	l.Noticef("after")
	if got, want := content(t, path), "[7] [WRN] The log file had been deleted and was created again\n[7] [INF] after\n"; got != want {
		t.Errorf("the file holds %q, want %q", got, want)
	}
	if stderr.String() != "" {
		t.Errorf("stderr has %q", stderr)
	}
}

// A disk that is full is spoken of once; the log goes on in the next file.
func TestFullDisk(t *testing.T) {
	const full = "/dev/full"
	if _, err := os.Stat(full); err != nil {
		t.Skip("there is no", full)
	}
	path := filepath.Join(t.TempDir(), "server.log")
	if err := os.Symlink(full, path); err != nil {
		t.Fatal(err)
	}
	stderr := transcript.New()
	l := openedToFail(t, config.Logging{File: path, SizeLimit: 10}, stderr)
	for i := range 3 {
		l.Noticef("line %d", i)
	}
	stderr.WaitFor(t, "cannot write the log: write "+path+": no space left on device; ")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	l.Reopen()
	waitUntil(t, func() bool {
		return strings.Contains(stderr.String()+readAll(path), "The log could not be written for ")
	})
	l.Close()
	for i := range 3 {
		if line := fmt.Sprintf("[7] [INF] line %d\n", i); strings.Count(readAll(path), line) != 1 {
			t.Errorf("%q is not once in %q", line, readAll(path))
		}
	}
	if strings.Count(stderr.String(), "\n") != 1 {
		t.Errorf("stderr has %q", stderr)
	}
	if info, err := os.Stat(full); err != nil || info.Mode().IsRegular() {
		t.Errorf("%s was renamed: %v", full, err)
	}
}

// readAll reads a log file and its backups.
func readAll(path string) string {
	names, _ := filepath.Glob(path + "*")
	var all strings.Builder
	for _, name := range names {
		text, _ := os.ReadFile(name)
		all.Write(text)
	}
	return all.String()
}
