package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// explainMissing adds where a relative location was looked for to an error that says it was not found. If the file is
// beside the configuration file, it adds the path to write.
func explainMissing(err error, location, configFile string) error {
	here, absErr := abspath.Of(location)
	if err == nil || absErr != nil || filepath.IsAbs(location) {
		return err
	}
	notInPath := errors.Is(err, exec.ErrNotFound)
	missing, _ := errors.AsType[*fs.PathError](err)
	switch {
	case notInPath && isFile(here):
		return fmt.Errorf("%w; write %q for the file in the working directory", err, "./"+location)
	case notInPath:
	case missing != nil && missing.Path == location && errors.Is(missing, fs.ErrNotExist) && !isFile(here):
		err = fmt.Errorf("%w (looked for %s: a relative path starts at the working directory)", err, here)
	default:
		return err
	}
	beside, absErr := abspath.Of(filepath.Join(filepath.Dir(configFile), location))
	if absErr != nil || !isFile(beside) {
		return err
	}
	return fmt.Errorf("%w; write %q for the file beside the configuration", err, beside)
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}
