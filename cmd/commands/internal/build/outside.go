package build

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// outside is a package that is not built in, and exports func Module() module.Module.
type outside struct {
	path    string // its import path
	version string // empty for the latest
	dir     string // its folder or that of its Go module, absolute; empty if it is downloaded
}

// The patterns keep flags and quotes out of the go command's arguments and of main.go. The go command checks the rest.
const (
	importPattern  = `^\w[\w.~+-]*(/[\w~+-][\w.~+-]*)*$`
	versionPattern = `^\w[\w.+/-]*$`
)

func matches(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }

// parseOutside reads IMPORT[@VERSION][=DIR].
func parseOutside(argument string) (outside, error) {
	rest, dir, local := strings.Cut(argument, "=")
	path, version, versioned := strings.Cut(rest, "@")
	_, builtIn := partNamed(path)
	switch {
	case builtIn:
		return outside{}, fmt.Errorf("%s is built in, and has no version or folder of its own; see --source", path)
	case !matches(importPattern, path):
		return outside{}, fmt.Errorf("%q is no import path; a package in a folder is named as IMPORT=DIR", path)
	case versioned && !matches(versionPattern, version):
		return outside{}, fmt.Errorf("%q is no version", version)
	case local && dir == "":
		return outside{}, errors.New(`the folder after "=" is missing`)
	case !local:
		return outside{path: path, version: version}, nil
	}
	dir, err := abspath.Of(dir)
	return outside{path: path, version: version, dir: dir}, err
}

// String returns the form that parseOutside reads.
func (o outside) String() string {
	text := o.path
	if o.version != "" {
		text += "@" + o.version
	}
	if o.dir != "" {
		text += "=" + o.dir
	}
	return text
}
