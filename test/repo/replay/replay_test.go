package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

func folderWith(t *testing.T, files map[string]string) string {
	t.Helper()
	folder := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}

func TestEditThatNoLongerMatchesIsAnError(t *testing.T) {
	t.Parallel()
	source := folderWith(t, map[string]string{"a.go": "one two two"})
	files, err := applyEdits(source, []edit{{"a.go", "one", "$0!", 1}, {"a.go", "two", "2", 2}})
	if err != nil || files["a.go"] != "one! 2 2" {
		t.Errorf("got %q, %v", files, err)
	}
	for _, pattern := range []string{"two", "three"} {
		_, err := applyEdits(source, []edit{{"a.go", pattern, "", 1}})
		if err == nil || !strings.Contains(err.Error(), "matches of "+pattern) {
			t.Errorf("%s: got %v", pattern, err)
		}
	}
}

func TestOnlyEqualJournalsWithContentAgree(t *testing.T) {
	t.Parallel()
	if err := compareJournals("a\nb\n", "a\nb\n"); err != nil {
		t.Error(err)
	}
	for _, pair := range [][2]string{{"a\nb\n", "a\nc\n"}, {"a", "a\nb"}, {"a\nb", "a"}, {"PASS\n", "PASS\n"}} {
		if compareJournals(pair[0], pair[1]) == nil {
			t.Errorf("%q agree", pair)
		}
	}
}

const byChance = `package p

import ("crypto/rand"; "fmt"; "testing"; "testing/synctest"; "time")

func TestSimulation(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		ready, all := make(chan int), map[*int]int{}
		close(ready)
		for i := range 100 {
			all[&i] = i
		}
		for _, i := range all {
			time.AfterFunc(time.Second, func() {
				select {
				case <-ready:
					fmt.Println(i)
				case <-ready:
					fmt.Println(rand.Text())
				}
			})
		}
		time.Sleep(time.Minute)
	})
}
`

func TestKnownGoRepeatsARunAndUnknownGoStillRunsIt(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	installed, err := installedToolchain()
	if err != nil {
		t.Fatal(err)
	}
	folder := folderWith(t, map[string]string{"go.mod": "module p\ngo 1.26\n", "p_test.go": byChance})
	for _, tools := range []toolchain{installed, {GOVERSION: "go1.99"}} {
		s := simulation{folder: folder, test: "TestSimulation"}
		if err := s.compile(tools, t.TempDir()); err != nil {
			t.Fatal(err)
		}
		var journals [2]string
		for i := range journals {
			journals[i], err = s.run(uint64(os.Getpid()))
			if err != nil {
				t.Fatal(err, journals[i])
			}
		}
		difference, unsupported := compareJournals(journals[0], journals[1]), tools.checkSupported()
		if (difference == nil) != (unsupported == nil) {
			t.Errorf("%s: difference: %v; unsupported: %v", tools.GOVERSION, difference, unsupported)
		}
	}
}
