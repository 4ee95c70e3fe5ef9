//go:build integration

package deploy

import (
	"archive/zip"
	"compress/gzip"
	"debug/buildinfo"
	"debug/elf"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// unpack extracts a tar archive of a release, and returns its top folder.
func unpack(t *testing.T, folder, name string) string {
	t.Helper()
	into := t.TempDir()
	execute(t, into, "tar", "-xzf", filepath.Join(folder, name+".tar.gz"))
	return filepath.Join(into, name)
}

func TestReleaseIsReproducible(t *testing.T) {
	long(t)
	t.Parallel()
	first := releaseFolder(t)
	checkout, second := filepath.Join(t.TempDir(), "elsewhere"), t.TempDir()
	copyCheckout(t, checkout)
	formats := testsize.Pick("archive,deb,rpm", "archive,slim,deb,rpm")
	err := runRelease(checkout, "077", second, "-version", releaseVersion, "-platforms", "host", "-formats", formats)
	if err != nil {
		t.Fatal(err)
	}
	checked := execute(t, first, "sha256sum", "--check", filepath.Join(second, "SHA256SUMS"))
	if got, want := strings.Count(checked, ": OK\n"), len(strings.Split(formats, ",")); got != want {
		t.Errorf("%d files are equal, want %d:\n%s", got, want, checked)
	}
}

func TestArchiveHasAStrippedVersionedProgram(t *testing.T) {
	long(t)
	t.Parallel()
	program := filepath.Join(unpack(t, releaseFolder(t), "trellis"+hostSuffix), "trellis")
	binary, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer binary.Close()
	for _, name := range []string{".symtab", ".debug_info", ".interp"} {
		if binary.Section(name) != nil {
			t.Errorf("the program has the section %s", name)
		}
	}
	s := server.Start(t, server.Options{Program: program})
	s.WaitFor(releaseVersion)
	s.WaitFor(execute(t, top, "git", "rev-parse", "HEAD")[:7])
}

func TestArchiveHasTheLicenceOfEveryLinkedModule(t *testing.T) {
	long(t)
	t.Parallel()
	folder := unpack(t, releaseFolder(t), "trellis"+hostSuffix)
	info, err := buildinfo.ReadFile(filepath.Join(folder, "trellis"))
	if err != nil {
		t.Fatal(err)
	}
	works := []string{"uplot"}
	for _, module := range info.Deps {
		works = append(works, module.Path+" "+module.Version)
	}
	notices := execute(t, folder, "cat", "THIRD-PARTY-NOTICES")
	for _, work := range works {
		if !strings.Contains(notices, "===== "+work+": ") {
			t.Errorf("the notices lack %s", work)
		}
	}
}

func TestSlimBuildSaysWhySQLDriversAreMissing(t *testing.T) {
	long(t)
	t.Parallel()
	program := filepath.Join(unpack(t, releaseFolder(t), "trellis-slim"+hostSuffix), "trellis")
	for _, driver := range []string{"sqlite", "postgres", "mysql"} {
		s := server.Launch(t, server.Options{Program: program, Config: "storage { db { driver: " + driver + " } }"})
		want := `store "db": storage driver "` + driver + `" is not available: this is a slim build`
		if s.Wait() == 0 || !strings.Contains(s.Stderr(), want) {
			t.Errorf("want %q, got:\n%s", want, s.Stderr())
		}
	}
	const script = `transforms: [ { name: a, script: "a.ts", on: publish, subjects: a } ]`
	refused := server.Launch(t, server.Options{Program: program, Config: script})
	if refused.Wait() == 0 || !strings.Contains(refused.Stderr(), "this is a slim build, without JavaScript") {
		t.Errorf("a script is not refused:\n%s", refused.Stderr())
	}
	for driver, settings := range map[string]string{"rule": `rules: [{ when: "true" }]`, "schema": `schema: "{}"`} {
		config := "transforms: [{ name: t, on: publish, subjects: s, driver: " + driver +
			", config { " + settings + " } }]"
		s := server.Launch(t, server.Options{Program: program, Config: config})
		if s.Wait() == 0 || !strings.Contains(s.Stderr(), "this is a slim build") {
			t.Errorf("the driver %s is not refused:\n%s", driver, s.Stderr())
		}
	}
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	for _, module := range info.Deps {
		if regexp.MustCompile(`cel-go|jsonschema|protocompile|esbuild|sqlite|pgx|mysql|minio-go`).MatchString(module.Path) {
			t.Errorf("the slim build links %s", module.Path)
		}
	}
	s := server.Start(t, server.Options{Program: program, Config: "jetstream { store_dir: data }"})
	execute(t, top, program, "request", "-s", s.URL(""), "$JS.API.STREAM.CREATE.S", `{"name": "S"}`)
	if ack := execute(t, top, program, "request", "-s", s.URL(""), "S", "x"); !strings.Contains(ack, `"seq":1`) {
		t.Errorf("a publish to a stream was answered with %s", ack)
	}
}

func TestReleaseCoversEveryPlatform(t *testing.T) {
	long(t)
	testsize.FullOnly(t)
	folder := t.TempDir()
	if err := runRelease(top, "022", folder, "-version", releaseVersion); err != nil {
		t.Fatal(err)
	}
	const files = 5*2 + 2*2 // two archives for each platform, and two packages for each Linux
	if checked := execute(t, folder, "sha256sum", "--check", "SHA256SUMS"); strings.Count(checked, ": OK\n") != files {
		t.Errorf("want %d files, got:\n%s", files, checked)
	}
	for _, platform := range []string{"linux_amd64", "linux_arm64", "darwin_amd64", "darwin_arm64", "windows_amd64"} {
		name := "trellis_" + releaseVersion + "_" + platform
		goos, goarch, _ := strings.Cut(platform, "_")
		var program string
		if goos == "windows" {
			program = filepath.Join(unzip(t, filepath.Join(folder, name+".zip")), name, "trellis.exe")
		} else {
			program = filepath.Join(unpack(t, folder, name), "trellis")
		}
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			t.Fatal(err)
		}
		if text := info.String(); !strings.Contains(text, "GOOS="+goos) || !strings.Contains(text, "GOARCH="+goarch) {
			t.Errorf("the program for %s was built with %v", platform, info.Settings)
		}
	}
}

func unzip(t *testing.T, path string) string {
	t.Helper()
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	into := t.TempDir()
	if err := os.CopyFS(into, archive); err != nil {
		t.Fatal(err)
	}
	return into
}

func TestSizesAreAsDocumented(t *testing.T) {
	long(t)
	if runtime.GOARCH != "amd64" {
		t.Skip("the documented sizes are those of amd64")
	}
	t.Parallel()
	const page = "docs/reference/performance.md"
	check := func(row string, plain, packed int64) {
		t.Logf("%s: %.1f MB, compressed %.1f MB", row, float64(plain)/1e6, float64(packed)/1e6)
		said := regexp.MustCompile(`\| ` + row + ` \| (\d+) MB \| (\d+) MB \|`).FindStringSubmatch(readFile(t, page))
		if said == nil {
			t.Fatalf("%s has no row %q", page, row)
		}
		for i, size := range []int64{plain, packed} {
			const tolerance = 0.15
			want, _ := strconv.ParseFloat(said[1+i], 64)
			if got := float64(size) / 1e6; math.Abs(got-want) > tolerance*want {
				t.Errorf("%s: %.1f MB, but %s says %v", row, got, page, want)
			}
		}
	}
	size := func(path ...string) int64 {
		info, err := os.Stat(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	folder := releaseFolder(t)
	for row, name := range map[string]string{"full build": "trellis", "slim build": "trellis-slim"} {
		check(row, size(unpack(t, folder, name+hostSuffix), "trellis"), size(folder, name+hostSuffix+".tar.gz"))
	}
	plain, packed := folderSizes(t, imageRoot(t))
	check("container image", plain, packed)
}

// folderSizes returns how many bytes the files below a folder take, and how many compressed.
func folderSizes(t *testing.T, root string) (plain, packed int64) {
	t.Helper()
	var counted counter
	compressed := gzip.NewWriter(&counted)
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, item fs.DirEntry, err error) error {
		if err != nil || !item.Type().IsRegular() {
			return err
		}
		file, err := os.Open(filepath.Join(root, path))
		if err != nil {
			return err
		}
		defer file.Close()
		n, err := io.Copy(compressed, file)
		plain += n
		return err
	})
	if err == nil {
		err = compressed.Close()
	}
	if err != nil {
		t.Fatalf("measuring %s: %v", root, err)
	}
	return plain, int64(counted)
}

// counter counts what is written to it.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}
