package abspath

import (
	"os"
	"path/filepath"
	"strings"
)

// Of is filepath.Abs, but follows a leading ".." from the real working directory. Other paths keep the link through
// which that directory was entered, so that they follow the link when it changes.
func Of(path string) (string, error) {
	if !leavesWorkdir(path) {
		return filepath.Abs(path)
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, path), nil
}

// OrGiven is [Of], but returns the path as it is if the working directory is unknown.
func OrGiven(path string) string {
	absolute, err := Of(path)
	if err != nil {
		return path
	}
	return absolute
}

// BesideLink returns where releases before 0.11 have put the data of a path, if that is another place than [Of]
// returns, and otherwise "". recorded is a name under which an earlier process has known its working directory, or "".
func BesideLink(path, recorded string) string {
	if !leavesWorkdir(path) {
		return ""
	}
	current, _ := os.Getwd() // an empty name is skipped
	for _, dir := range []string{current, recorded} {
		former := filepath.Join(dir, path)
		if isSame(dir, ".") && former != OrGiven(path) && !isSame(former, path) {
			return former
		}
	}
	return ""
}

// leavesWorkdir reports whether a path begins with "..". Windows resolves that by name, as filepath.Abs does.
func leavesWorkdir(path string) bool {
	first, _, _ := strings.Cut(filepath.Clean(path), "/")
	return first == ".." && filepath.Separator == '/'
}

func isSame(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
