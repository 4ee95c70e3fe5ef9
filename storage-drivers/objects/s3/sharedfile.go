package s3

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/trellismq/trellis/sdk/textfile"
)

// readSharedFile reads the file that a variable names, or else one in ~/.aws. It is empty if there is no such file, or
// if the home folder is closed to this user. A file that is there and cannot be read is an error: going on without it
// would change the identity.
func readSharedFile(variable, name string) (sections, error) {
	named := os.Getenv(variable)
	path := expandPath(named)
	if home, err := os.UserHomeDir(); named == "" && err == nil {
		path = filepath.Join(home, ".aws", name)
	}
	info, err := os.Stat(path)
	if named != "" && errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%s: %w", variable, err)
	}
	if err != nil || info.IsDir() {
		return nil, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	all, err := parseSections(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return all, nil
}

var (
	unixVariable    = regexp.MustCompile(`\$\w+|\$\{[^}]*\}`)
	windowsVariable = regexp.MustCompile(`\$\w+|\$\{[^}]*\}|%[^%]+%`)
	homePrefix      = regexp.MustCompile(`^~[^/\\]*`)
)

// expandPath replaces variables, and then a leading ~ or ~user. What is unknown stays as it is.
func expandPath(path string) string {
	variable := unixVariable
	if runtime.GOOS == "windows" {
		variable = windowsVariable
	}
	path = variable.ReplaceAllStringFunc(path, func(reference string) string {
		if value, isSet := os.LookupEnv(strings.Trim(reference, "${}%")); isSet {
			return value
		}
		return reference
	})
	return homePrefix.ReplaceAllStringFunc(path, homeOf)
}

// homeOf returns the folder that ~ or ~user stands for, or else its argument.
func homeOf(prefix string) string {
	find := func() (*user.User, error) { return user.Lookup(prefix[1:]) }
	if prefix == "~" {
		if home, err := os.UserHomeDir(); err == nil {
			return home
		}
		find = user.Current
	}
	owner, err := find()
	if err != nil {
		return prefix
	}
	return owner.HomeDir
}
