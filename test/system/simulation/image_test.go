//go:build simulation

package simulation

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// image is a directory tree in memory. Its keys are relative paths, and those of directories end with a slash.
type image map[string][]byte

// readImage reads a directory. It skips files that disappear meanwhile.
func readImage(dir string) image {
	im, root := image{}, os.DirFS(dir)
	must(fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		var data []byte
		switch {
		case err != nil || name == ".":
			return nil
		case entry.IsDir():
			name += "/"
		default:
			data, err = fs.ReadFile(root, name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		im[name] = data
		return err
	}))
	return im
}

func (im image) names() []string { return slices.Sorted(maps.Keys(im)) }

// addTo writes the image into a directory.
func (im image) addTo(dir string) {
	for _, name := range im.names() {
		if strings.HasSuffix(name, "/") {
			must(os.MkdirAll(filepath.Join(dir, name), 0o700))
		} else {
			must(os.WriteFile(filepath.Join(dir, name), im[name], 0o600))
		}
	}
}

// writeTo makes a directory equal to the image. Directories keep their inodes, by which a tiered store knows itself.
func (im image) writeTo(dir string) {
	for name := range readImage(dir) {
		if _, keep := im[name]; !keep {
			must(os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	im.addTo(dir)
}

// addDisk adds a directory of a simulated disk, with a prefix before each name.
func (im image) addDisk(prefix string, from *faulty.Disk, dir string) {
	entries, err := from.List(dir)
	must(err)
	for _, entry := range entries {
		name := path.Join(dir, entry.Name)
		if entry.Dir {
			im[path.Join(prefix, name)+"/"] = nil
			im.addDisk(prefix, from, name)
		} else {
			im[path.Join(prefix, name)] = from.Bytes(name)
		}
	}
}

// toDisk returns a simulated disk on which the image is durable.
func (im image) toDisk() *faulty.Disk {
	medium := faulty.New()
	for _, name := range im.names() {
		if dir, ok := strings.CutSuffix(name, "/"); ok {
			must(medium.MakeDir(dir))
			continue
		}
		f, err := medium.Open(name, disk.Create)
		must(err)
		_, err = f.WriteAt(im[name], 0)
		must(errors.Join(err, f.Close()))
	}
	return medium.Crash(faulty.LoseNothing())
}

// under returns the image of a subdirectory.
func (im image) under(dir string) image {
	inner := image{}
	for name, data := range im {
		if rest, ok := strings.CutPrefix(name, dir+"/"); ok && rest != "" {
			inner[rest] = data
		}
	}
	return inner
}
