package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// target says what to repeat in one package.
type target struct {
	tests []string // new or edited, sorted
	whole bool     // all its tests too
}

// selection holds the target of each folder, by its slash-separated path in the repository.
type selection map[string]target

// changedTests compares the working tree in root with a commit.
func changedTests(root, base string) (selection, error) {
	tracked, err := goFiles(root, "diff", "-z", "--name-only", "--no-renames", base)
	if err != nil {
		return nil, err
	}
	untracked, err := goFiles(root, "ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	byFolder := make(map[string][]string)
	for _, file := range slices.Concat(tracked, untracked) {
		byFolder[path.Dir(file)] = append(byFolder[path.Dir(file)], file)
	}
	selected := make(selection)
	for folder, files := range byFolder {
		if !hasTests(root, folder) {
			continue
		}
		changed, err := compareFiles(root, base, files)
		if err != nil {
			return nil, err
		}
		if changed.whole || len(changed.tests) > 0 {
			selected[folder] = changed
		}
	}
	return selected, nil
}

// compareFiles compares some files of one package with their versions in a commit.
func compareFiles(root, base string, files []string) (target, error) {
	var before, after []declaration
	for _, file := range files {
		committed, _ := git(root, "show", base+":"+file) // without it, the whole file counts as new
		old, _ := declarations(file, committed)          // likewise
		before = append(before, old...)

		source, err := os.ReadFile(filepath.Join(root, file))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return target{}, err
		}
		current, err := declarations(file, source)
		if err != nil {
			return target{}, err
		}
		after = append(after, current...)
	}
	return compare(before, after), nil
}

// realTime matches what lets a test depend on timing: timers, sockets, processes, goroutines, and the kits with those.
var realTime = regexp.MustCompile(`time\.(After|Sleep|Since|NewTi)|context\.WithTimeout|net\.(Dial|Listen)|` +
	`httptest\.|"os/exec"|\bgo func\(|\.Go\(|/test/kit/(server|poll|natsgo|testcluster)"|/sdk/conformance/`)

// addRealTime selects all tests of each package that runs in real time.
func (s selection) addRealTime(root string) error {
	files, err := goFiles(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return err
	}
	for _, file := range files {
		if !isTestFile(file) {
			continue
		}
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if realTime.Match(source) {
			folder := path.Dir(file)
			s[folder] = target{tests: s[folder].tests, whole: true}
		}
	}
	return nil
}

func isTestFile(name string) bool { return strings.HasSuffix(name, "_test.go") }

func hasTests(root, folder string) bool {
	entries, _ := os.ReadDir(filepath.Join(root, folder)) // a removed folder has none
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return isTestFile(e.Name()) })
}

// goFiles returns the Go files, outside testdata, that a git command with the flag -z lists.
func goFiles(root string, args ...string) ([]string, error) {
	out, err := git(root, append(args, "--", "*.go", ":!*/testdata/*")...)
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), err
}

func git(root string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	command := exec.Command("git", args...)
	command.Dir = root
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
