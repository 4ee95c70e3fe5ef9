package accountserver

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nkeys"
)

const (
	suffix         = ".jwt"
	expiredSuffix  = ".expired"  // follows suffix
	replacedSuffix = ".replaced" // follows suffix; see replaced.go
)

// layout defines the paths of JWT files in a folder:
//
//	KEY.jwt                      a directory
//	XY/KEYXY.jwt                 with shards
//	accounts/NAME/NAME.jwt       the folder of an operator that nsc keeps
type layout struct {
	root       string
	nsc, shard bool
}

// file returns the path for an account key, or for the hash of an activation token. It does not apply to an nsc folder,
// where files are named after accounts.
func (l layout) file(name string) string {
	if l.shard {
		return filepath.Join(l.root, name[len(name)-2:], name+suffix)
	}
	return filepath.Join(l.root, name+suffix)
}

// operator returns the path of the operator's JWT in an nsc folder, which is named after the operator. It returns ""
// for other layouts.
func (l layout) operator() string {
	if !l.nsc {
		return ""
	}
	return filepath.Join(l.root, filepath.Base(l.root)+suffix)
}

// isAccountFile reports whether a path is that of an account's JWT.
func (l layout) isAccountFile(path string) bool {
	name, found := strings.CutSuffix(filepath.Base(path), suffix)
	if !found {
		return false
	}
	if l.nsc {
		return path == filepath.Join(l.root, "accounts", name, name+suffix)
	}
	return nkeys.IsValidAccountID(name) && path == l.file(name)
}

// key returns the account key in a file's name, or "" in an nsc folder.
func (l layout) key(path string) string {
	if l.nsc {
		return ""
	}
	return strings.TrimSuffix(filepath.Base(path), suffix)
}

// parent returns the folder that holds the files or their subfolders.
func (l layout) parent() string {
	if l.nsc {
		return filepath.Join(l.root, "accounts")
	}
	return l.root
}

// isSubfolder reports whether a path is a subfolder of the parent that may hold files.
func (l layout) isSubfolder(path string) bool {
	return (l.nsc || l.shard) && filepath.Dir(path) == l.parent()
}

// folders returns the parent and the folders below it that hold files.
func (l layout) folders() ([]string, error) {
	all := []string{l.parent()}
	items, err := os.ReadDir(l.parent())
	if err != nil {
		return nil, err
	}
	for _, item := range items {
		if path := filepath.Join(l.parent(), item.Name()); item.IsDir() && l.isSubfolder(path) {
			all = append(all, path)
		}
	}
	return all, nil
}

// files returns the account files of one folder.
func (l layout) files(folder string) ([]string, error) {
	items, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, item := range items {
		if path := filepath.Join(folder, item.Name()); l.isAccountFile(path) {
			all = append(all, path)
		}
	}
	return all, nil
}
