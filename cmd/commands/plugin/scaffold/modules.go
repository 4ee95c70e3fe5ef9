package scaffold

import (
	"archive/tar"
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/trellismq/trellis/sdk"
)

const (
	ourModule = "github.com/trellismq/trellis"
	// ourVersion is what projects call our module: its sources lie beside them.
	ourVersion = "v0.0.0"
	goVersion  = "1.26.0"
)

// The packages of sdk that a guest needs, and a process.
var (
	guestPackages = []string{
		"artefact", "auth", "guest/go", "host", "option", "proto/frame", "storage", "textfile", "transform",
	}
	processPackages = []string{
		"artefact", "auth", "host", "option", "plugin", "proto", "proto/frame", "proto/pluginpb",
		"storage", "textfile", "transform",
	}
)

// vendored are the modules of others that a process needs, packed by vendor.sh.
//
//go:embed vendor.tar.zst
var vendored []byte

// addModules adds go.mod, and the sources of all modules that it names.
func (f files) addModules(name string, packages []string, others bool) error {
	listed := fmt.Sprintf("# %s %s\n## explicit; go %s\n", ourModule, ourVersion, goVersion)
	for _, p := range packages {
		listed += path.Join(ourModule, "sdk", p) + "\n"
		if err := f.addPackage(p); err != nil {
			return err
		}
	}
	required := fmt.Sprintf("\t%s %s\n", ourModule, ourVersion)
	if others {
		list, err := f.unpack()
		if err != nil {
			return err
		}
		listed += list
		for _, line := range strings.Split(list, "\n") {
			if module, found := strings.CutPrefix(line, "# "); found {
				required += fmt.Sprintf("\t%s // indirect\n", module)
			}
		}
	}
	f["go.mod"] = fmt.Sprintf("module %s\n\ngo %s\n\nrequire (\n%s)\n", name, goVersion, required)
	f["vendor/modules.txt"] = listed
	return nil
}

// addPackage adds a package of sdk, without what lies below it.
func (f files) addPackage(name string) error {
	entries, err := sdk.Sources.ReadDir(name)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.IsDir() || !strings.HasSuffix(entry.Name(), ".go") || strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		text, err := sdk.Sources.ReadFile(path.Join(name, entry.Name()))
		if err != nil {
			return err
		}
		f[path.Join("vendor", ourModule, "sdk", name, entry.Name())] = string(text)
	}
	return nil
}

// unpack adds the modules of others and returns the list of them, as it stands in modules.txt.
func (f files) unpack() (list string, err error) {
	decoder, err := zstd.NewReader(bytes.NewReader(vendored))
	if err != nil {
		return "", err
	}
	defer decoder.Close()
	for archive := tar.NewReader(decoder); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return "", err
		}
		if header.Typeflag != tar.TypeReg {
			continue
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			return "", err
		}
		if name := path.Clean(header.Name); name == "modules.txt" {
			list = string(text)
		} else {
			f[path.Join("vendor", name)] = string(text)
		}
	}
}
