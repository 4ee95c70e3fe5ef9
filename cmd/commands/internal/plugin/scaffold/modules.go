package scaffold

import (
	"archive/tar"
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/trellismq/trellis/sdk"
)

const (
	ourModule = "github.com/trellismq/trellis"
	// ourVersion is a placeholder: projects replace the module with the copy in kitFolder.
	ourVersion = "v0.0.0"
	kitFolder  = "./kit"
	goVersion  = "1.27.0"
)

// The packages of sdk that a guest needs, and a process.
var (
	guestPackages = []string{
		"artefact", "auth", "guest/go", "host", "internal/pluginstore", "jsonindex", "option", "option/suggest",
		"proto/frame", "storage", "storage/claim", "storage/readonly", "textfile", "transform", "internal/subjectlists",
	}
	processPackages = []string{
		"artefact", "auth", "host", "internal/pluginstore", "jsonindex", "option", "option/suggest", "option/tlsoption",
		"plugin", "proto", "proto/frame", "proto/pluginpb", "storage", "storage/claim", "storage/readonly", "textfile",
		"textfile/reread", "transform", "internal/subjectlists",
	}
	// testPackages are for the project's own Go tests. "go mod tidy" fetches testModules once they are imported.
	testPackages = []string{
		"conformance", "conformance/authtest", "conformance/storagetest", "conformance/transformtest",
		"internal/testreport",
	}
	testModules = []string{"github.com/nats-io/nkeys v0.5.1", "pgregory.net/rapid v1.3.0"}
)

// The third-party modules that a process needs, and their go.sum. vendor.sh writes both.
var (
	//go:embed vendor.tar.zst
	vendored []byte
	//go:embed vendor.sum
	vendoredSums string
)

// textModule is the only other module that guestPackages import, and textFolders are the parts of it that they need.
const textModule = "golang.org/x/text"

var textFolders = []string{
	".", "encoding", "encoding/internal", "encoding/internal/identifier", "encoding/unicode", "internal/utf8internal",
	"runes", "transform",
}

// addGuestModules adds go.mod and the kit. The kit has its own copy of textFolders, under another import path. So the
// project builds offline without a vendor folder, and is free to require any version of textModule.
func (f files) addGuestModules(name string) error {
	if err := f.addModule(name, guestPackages, ""); err != nil {
		return err
	}
	thirdParty := make(files)
	if _, err := thirdParty.unpack(); err != nil {
		return err
	}
	const copyFolder = "sdk/internal/text"
	for file, text := range thirdParty {
		inModule, found := strings.CutPrefix(file, path.Join("vendor", textModule)+"/")
		if found && slices.Contains(textFolders, path.Dir(inModule)) {
			f[path.Join(kitFolder, copyFolder, inModule)] = text
		}
	}
	for file, text := range f {
		f[file] = strings.ReplaceAll(text, `"`+textModule+"/", `"`+path.Join(ourModule, copyFolder)+"/")
	}
	return nil
}

// addProcessModules adds go.mod, go.sum, the kit, and the vendor folder that "go mod vendor" would write.
func (f files) addProcessModules(name string) error {
	thirdParty, err := f.unpack()
	if err != nil {
		return err
	}
	var requirements strings.Builder
	for line := range strings.SplitSeq(thirdParty, "\n") {
		if module, found := strings.CutPrefix(line, "# "); found {
			fmt.Fprintf(&requirements, "\t%s // indirect\n", module)
		}
	}
	var list strings.Builder
	fmt.Fprintf(&list, "# %s %s => %s\n## explicit; go %s\n", ourModule, ourVersion, kitFolder, goVersion)
	for _, p := range processPackages {
		list.WriteString(path.Join(ourModule, "sdk", p) + "\n")
	}
	f["vendor/modules.txt"] = fmt.Sprintf("%s%s# %s => %s\n", list.String(), thirdParty, ourModule, kitFolder)
	f["go.sum"] = vendoredSums
	if err := f.addPackages(path.Join("vendor", ourModule), processPackages); err != nil {
		return err
	}
	return f.addModule(name, processPackages, fmt.Sprintf("\nrequire (\n%s)\n", &requirements))
}

// addModule adds the project's go.mod and the kit, a module of sdk packages. Both go.mod files get the requirements.
func (f files) addModule(name string, packages []string, requirements string) error {
	f["go.mod"] = fmt.Sprintf("module %s\n\ngo %s\n\nrequire %s %s\n%s\nreplace %[3]s => %[6]s\n",
		name, goVersion, ourModule, ourVersion, requirements, kitFolder)
	f[path.Join(kitFolder, "go.mod")] = fmt.Sprintf("module %s\n\ngo %s\n\nrequire (\n\t%s\n)\n%s",
		ourModule, goVersion, strings.Join(testModules, "\n\t"), requirements)
	return f.addPackages(kitFolder, slices.Concat(packages, testPackages))
}

// addPackages copies packages of sdk, without tests and subfolders, into the module at root.
func (f files) addPackages(root string, packages []string) error {
	for _, p := range packages {
		names, err := fs.Glob(sdk.Sources, p+"/*.go")
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := f.copy(sdk.Sources, name, path.Join(root, "sdk", name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// unpack adds the vendored third-party modules and returns their entries for modules.txt.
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
