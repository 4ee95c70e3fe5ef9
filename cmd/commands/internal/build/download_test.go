package build

import (
	"archive/zip"
	"bytes"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// publish adds a version of a Go module to a proxy in a folder.
func publish(t *testing.T, proxy, path, version, requires string, files map[string]string) {
	t.Helper()
	goMod := "module " + path + "\ngo " + goVersion + "\n" + requires
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	files["go.mod"] = goMod
	for name, text := range files {
		file, err := w.Create(path + "@" + version + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(file, text) // to a buffer
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	base := filepath.Join(proxy, path, "@v", version)
	write(t, base+".zip", archive.String())
	write(t, base+".mod", goMod)
	write(t, base+".info", `{"Version": "`+version+`"}`)
}

// The published Trellis of this test has only the declarations that main.go uses, so it compiles in a moment.
func TestReleaseDownloadsItsOwnVersion(t *testing.T) {
	testsize.BuildsProject(t)
	proxy, dir := t.TempDir(), t.TempDir()
	t.Setenv("GOPROXY", "file://"+filepath.ToSlash(proxy))
	t.Setenv("GOSUMDB", "off")
	t.Setenv("GOMODCACHE", t.TempDir())
	t.Setenv("GOFLAGS", "-modcacherw")
	const contract = `import "` + trellisModule + `/plugins/module"`
	for _, version := range []string{"v1.2.3", "v1.3.0"} {
		publish(t, proxy, trellisModule, version, "", map[string]string{
			"plugins/host/a.go":   "package host; type Drivers struct{}",
			"plugins/module/a.go": "package module; type Module struct{ Name string; Drivers any }",
			"cmd/program/a.go": "package program;" + contract +
				`; func Main(list ...module.Module) { print("` + version + ` ", list[0].Name) }`,
		})
		publish(t, proxy, "example.com/line", version, "require "+trellisModule+" "+version, map[string]string{
			"a.go": "package other;" + contract + `; func Module() module.Module { return module.Module{Name: "line"} }`,
		})
	}
	var log strings.Builder
	b := builder{output: filepath.Join(dir, "bin", "broker.exe"), out: io.Discard}
	compile := func(version string) error {
		tool, err := findGo(&log)
		if err != nil {
			t.Fatal(err)
		}
		p := &project{release: "v1.2.3", selection: new(selection)}
		p.selection.outside = []outside{{path: "example.com/line", version: version}}
		if err := writeFiles(filepath.Join(dir, version), p.files()); err != nil {
			t.Fatal(err)
		}
		return b.compile(t.Context(), tool, p, filepath.Join(dir, version))
	}
	if err := compile("v1.2.3"); err != nil {
		t.Fatal(err, &log)
	}
	if err := compile("v1.3.0"); err == nil || !strings.Contains(log.String(), "requires "+trellisModule+"@v1.3.0") {
		t.Errorf("a module that needs a later Trellis: %v\n%s", err, &log)
	}
	if out, err := exec.Command(b.output).CombinedOutput(); string(out) != "v1.2.3 line" {
		t.Errorf("the program printed %q, %v", out, err)
	}
}
