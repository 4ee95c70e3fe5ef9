package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestVersionFollowsTagsAndCommits(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("NOT TESTED: git is missing")
	}
	folder := t.TempDir()
	run := func(args ...string) {
		t.Helper()
		cmd := exec.Command("git", append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...)
		cmd.Dir = folder
		cmd.Env = append(os.Environ(), "GIT_COMMITTER_DATE=2026-01-02T03:04:05Z", "GIT_CONFIG_GLOBAL="+os.DevNull)
		if _, err := output(cmd); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(pattern string) {
		t.Helper()
		id, err := identify(t.Context(), folder, "", "")
		if err != nil {
			t.Fatal(err)
		}
		pattern = strings.ReplaceAll(regexp.QuoteMeta(pattern), "COMMIT", "20260102030405-"+id.commit+"[0-9a-f]{5}")
		if !regexp.MustCompile("^" + pattern + "$").MatchString(id.version) {
			t.Errorf("version %s, want %s", id.version, pattern)
		}
	}
	run("init")
	run("commit", "--allow-empty", "-m", "one")
	expect("0.13.0-COMMIT")
	run("tag", "v1.2.3-rc.1")
	expect("1.2.3-rc.1")
	run("commit", "--allow-empty", "-m", "two")
	expect("1.2.3-rc.1.0.COMMIT")
	run("tag", "-a", "-m", "release", "v1.2.3")
	expect("1.2.3")
	if err := os.WriteFile(filepath.Join(folder, "new"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	expect("1.2.4-0.COMMIT.dirty")
	run("add", "new")
	run("commit", "-m", "three")
	expect("1.2.4-0.COMMIT")
}

func TestSourceWithoutGitNeedsVersionAndTime(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "absent")
	for _, c := range []struct{ version, epoch, want string }{
		{"", "1", "set -version and SOURCE_DATE_EPOCH"},
		{"1.2.3", "", "set -version and SOURCE_DATE_EPOCH"},
		{"1.2", "1", `invalid version "1.2"`},
		{"1.2.3 -X a=b", "1", "invalid version"},
		{"1.2.3", "today", `SOURCE_DATE_EPOCH: "today" is not a time`},
	} {
		if _, err := identify(t.Context(), folder, c.version, c.epoch); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("version %q, epoch %q: error %v, want %q", c.version, c.epoch, err, c.want)
		}
	}
	id, err := identify(t.Context(), folder, "v1.2.3", "86400")
	if want := (identity{version: "1.2.3", time: time.Unix(86400, 0).UTC()}); err != nil || id != want {
		t.Errorf("got %+v, %v, want %+v", id, err, want)
	}
}

// A version becomes part of file names and linker flags.
func checkVersionIsSafe(t interface{ Errorf(string, ...any) }, text string) {
	if match := semanticVersion.FindStringSubmatch(text); match != nil {
		if strings.ContainsAny(match[1], "/\\ \n\t'\"$") || match[1] != strings.TrimPrefix(text, "v") {
			t.Errorf("%q is accepted as %q", text, match[1])
		}
	}
}

func TestAcceptedVersionsAreSafe(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		checkVersionIsSafe(t, rapid.StringMatching(`v?\d\.\d\.\d(-[a-z0-9./ \n'-]{0,5})?`).Draw(t, "version"))
	})
}

func FuzzVersion(f *testing.F) {
	f.Add("v1.2.3-rc.1")
	f.Fuzz(func(t *testing.T, text string) { checkVersionIsSafe(t, text) })
}

func TestUnknownPlatformIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := choose("platform", "linux/amd64,plan9/arm", allPlatforms); err == nil ||
		!strings.Contains(err.Error(), `unknown platform "plan9/arm", want one of: linux/amd64`) {
		t.Errorf("error %v", err)
	}
	if got, err := choose("format", "deb, rpm,deb", allFormats); err != nil || !slices.Equal(got, []string{"deb", "rpm"}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestZipHasFixedTimesAndOneTopFolder(t *testing.T) {
	t.Parallel()
	files := contents{"trellis.exe": {data: []byte("MZ"), executable: true}, "docs/a.md": {data: []byte("# A")}}
	modified := time.Date(2026, 1, 2, 3, 4, 6, 0, time.UTC)
	var written bytes.Buffer
	if err := writeZip(&written, "top", files, modified); err != nil {
		t.Fatal(err)
	}
	archive, err := zip.NewReader(bytes.NewReader(written.Bytes()), int64(written.Len()))
	if err != nil || len(archive.File) != len(files) {
		t.Fatalf("archive %v, error %v", archive, err)
	}
	for i, name := range files.paths() {
		entry := archive.File[i]
		data, err := fs.ReadFile(archive, "top/"+name)
		if err != nil || !bytes.Equal(data, files[name].data) {
			t.Errorf("%s holds %q, error %v", name, data, err)
		}
		if entry.Name != "top/"+name || !entry.Modified.Equal(modified) || entry.Mode() != files[name].mode() {
			t.Errorf("entry %d is %s with time %v and mode %v", i, entry.Name, entry.Modified, entry.Mode())
		}
	}
}
