package build

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// programMagic are the first bytes of ELF, PE and 64-bit Mach-O files.
var programMagic = []string{"\x7fELF", "MZ", "\xcf\xfa\xed\xfe"}

// outputName adds the extension without which Windows runs no program, if a build is both on Windows and for it.
func outputName(path, hostOS, platform string) string {
	native := hostOS == "windows" && strings.HasPrefix(platform, "windows/")
	if native && filepath.Ext(path) == "" {
		return path + ".exe"
	}
	return path
}

// checkOutput refuses to replace anything but a program or an empty file.
func checkOutput(path string) error {
	info, err := os.Stat(path)
	switch {
	case os.IsPathSeparator(path[len(path)-1]), err == nil && info.IsDir():
		return fmt.Errorf("-o %s is a folder: name the file to write", path)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("-o %s is no regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, 4))
	if err != nil {
		return err
	}
	begins := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	if len(head) > 0 && !slices.ContainsFunc(programMagic, begins) {
		return fmt.Errorf("-o %s exists and is no program, so it is not overwritten", path)
	}
	return nil
}

// stagingDir makes a folder from which a file can be renamed to the output, and returns its absolute path.
func stagingDir(output string) (string, error) {
	parent := filepath.Dir(output)
	if err := os.MkdirAll(parent, 0o777); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, ".trellis-build-")
	if err != nil {
		return "", fmt.Errorf("cannot write %s: %w", output, err)
	}
	return abspath.Of(dir)
}
