package plugin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/plugin/scaffold"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/version"
	"github.com/trellismq/trellis/sdk/textfile"
)

// kitVersionFile has the release from which a project's kit was copied. Projects of 0.11 and earlier lack it.
const kitVersionFile = "kit.version"

// kitLayout is how the kit of a language lies in a project.
type kitLayout struct {
	language string
	path     string // the file or folder that is the kit
	marker   string // a path that no later layout in kitLayouts has
}

var kitLayouts = []kitLayout{
	{"go", "kit", "kit/sdk/plugin"},
	{"go-wasm", "kit", "kit/sdk/guest/go"},
	{"c", "kit", "kit/trellis.h"},
	{"rust", "kit", "kit/src/guest.rs"},
	{"assemblyscript", "kit", "kit/assembly/guest.ts"},
	{"python", "kit", "kit/trellis_plugin"},
	{"typescript", "trellis.d.ts", "trellis.d.ts"},
}

// copiedKit is the copy of the SDK in a project.
type copiedKit struct {
	kitLayout
	release string // for people to read
	age     int    // positive if the kit is older than this program, and negative if it is newer
}

// kit returns the project's copy of the SDK, or nil if it has none. A link is no copy.
func (p *project) kit() (*copiedKit, error) {
	found := slices.IndexFunc(kitLayouts, func(l kitLayout) bool {
		_, markerErr := os.Stat(filepath.Join(p.folder, filepath.FromSlash(l.marker)))
		info, err := os.Lstat(filepath.Join(p.folder, l.path))
		return markerErr == nil && err == nil && info.Mode()&fs.ModeSymlink == 0
	})
	if found < 0 {
		return nil, nil
	}
	path := filepath.Join(p.folder, kitVersionFile)
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &copiedKit{kitLayouts[found], "0.11 or earlier", 1}, nil
	}
	if err != nil {
		return nil, err
	}
	release := strings.TrimSpace(string(text))
	recorded, _ := version.Parse(release)
	if recorded.String() != release {
		return nil, fmt.Errorf("%s: %.40q is not a release such as %s; correct or delete the file",
			path, release, buildinfo.ComingVersion)
	}
	own, _ := version.Parse(buildinfo.ComingVersion)
	return &copiedKit{kitLayouts[found], release, own.Compare(recorded)}, nil
}

// noteOldKit says how to renew a kit that is older than this program.
func (p *project) noteOldKit(out io.Writer) error {
	k, err := p.kit()
	if err != nil || k == nil || k.age <= 0 {
		return err
	}
	fmt.Fprintf(out, "note: the project's kit is from release %s. To replace %s with that of %s, run:\n"+
		"   trellis plugin build --renew-kit %s\n",
		k.release, filepath.Join(p.folder, k.path), buildinfo.ComingVersion, shellword.Quote(p.folder))
	return nil
}

// renewKit replaces the project's kit with that of a new project. It records the release last, so that the kit still
// counts as old after a failure.
func (p *project) renewKit(ctx context.Context, output io.Writer) error {
	k, err := p.kit()
	switch {
	case err != nil:
		return err
	case k == nil:
		return usage.Errorf("--renew-kit: %s has no kit that \"trellis plugin new\" has copied", p.folder)
	case k.age < 0:
		return fmt.Errorf("the project's kit is from release %s, which is newer than this program", k.release)
	}
	fresh, err := os.MkdirTemp(p.folder, ".renew-") // on the same file system, for renaming
	if err != nil {
		return err
	}
	defer os.RemoveAll(fresh)
	template := scaffold.Project{Name: "fresh", Contract: "transform", Language: k.language}
	if err := template.Write(fresh); err != nil {
		return err
	}
	if err := swapIn(filepath.Join(fresh, k.path), filepath.Join(p.folder, k.path), output); err != nil {
		return err
	}
	if err := p.vendorKit(ctx, output); err != nil {
		return err
	}
	return os.Rename(filepath.Join(fresh, kitVersionFile), filepath.Join(p.folder, kitVersionFile))
}

// swapIn moves a file or folder to the target, unless that is the same. It keeps the previous target, which may have
// edits, at its side. After an error, the target is unchanged.
func swapIn(source, target string, output io.Writer) error {
	if haveSameFiles(source, target) {
		return nil
	}
	aside := target + ".old"
	for n := 2; exists(aside); n++ {
		aside = fmt.Sprint(target, ".old", n)
	}
	if err := os.Rename(target, aside); err != nil {
		return err
	}
	if err := os.Rename(source, target); err != nil {
		return errors.Join(err, os.Rename(aside, target))
	}
	fmt.Fprintf(output, "note: the previous kit is now %s. Delete it, unless it has edits that you need.\n", aside)
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// haveSameFiles compares two files or folders. It returns false if either cannot be read.
func haveSameFiles(a, b string) bool {
	inA, errA := fileDigests(a)
	inB, errB := fileDigests(b)
	return errA == nil && errB == nil && maps.Equal(inA, inB)
}

// fileDigests returns the digests of a file, or of the files below a folder, by the rest of their paths.
func fileDigests(root string) (map[string][sha256.Size]byte, error) {
	digests := make(map[string][sha256.Size]byte)
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		digests[strings.TrimPrefix(path, root)] = sha256.Sum256(content)
		return err
	})
	return digests, err
}
