package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/textfile"
)

// The files in the backup of a stream, as "nats stream backup" names them. The archive's name depends on the version of
// the server; its format is recognized by its content.
const (
	aboutFile      = "backup.json"
	archiveFile    = "stream.tar.s2" // every version of the nats command restores it, so export writes it
	newArchiveFile = "stream.arc.s2" // from version 2.15
)

// streamBackup is a folder with the backup of one stream.
type streamBackup struct {
	dir     string
	archive string // path
	request *api.RestoreRequest
}

// isStreamBackup reports whether a folder has any file of a stream's backup.
func isStreamBackup(dir string) bool {
	return slices.ContainsFunc([]string{aboutFile, archiveFile, newArchiveFile}, func(name string) bool {
		info, err := os.Stat(filepath.Join(dir, name))
		return err == nil && !info.IsDir()
	})
}

// streamFolders returns dir if it is the backup of a stream, and its subfolders if it is that of an account. For any
// other folder it returns none.
func streamFolders(dir string) ([]string, error) {
	if isStreamBackup(dir) {
		return []string{dir}, nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var folders []string
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || entry.Name() == "lost+found" { // no stream's name has a dot
			continue
		}
		folder := filepath.Join(dir, entry.Name())
		if info, err := os.Stat(folder); err != nil || info.IsDir() { // reading it reports the error
			folders = append(folders, folder)
		}
	}
	if !slices.ContainsFunc(folders, isStreamBackup) {
		return nil, nil
	}
	return folders, nil
}

// readStreamBackups reads the backup of a stream or of an account, except for the archives.
func readStreamBackups(dir string) ([]streamBackup, error) {
	folders, err := streamFolders(dir)
	if err != nil {
		return nil, err
	}
	if len(folders) == 0 {
		return nil, fmt.Errorf("%s is no backup: neither it nor a folder in it has a %s", dir, aboutFile)
	}
	backups := make([]streamBackup, len(folders))
	for i, folder := range folders {
		backups[i].dir = folder
		backups[i].request, err = readAbout(filepath.Join(folder, aboutFile))
		if err != nil {
			return nil, err
		}
		backups[i].archive, err = findArchive(folder)
		if err != nil {
			return nil, err
		}
	}
	return backups, nil
}

// readAbout reads the configuration and state of a stream. The nats command writes them last.
func readAbout(name string) (*api.RestoreRequest, error) {
	text, err := textfile.Read(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil, fmt.Errorf("%s is missing or empty: the backup of this stream did not finish, or it is a "+
			"memory stream, which the nats command does not save. To import the others, remove its folder", name)
	}
	if err != nil {
		return nil, err
	}
	about := new(api.RestoreRequest)
	if err := api.Decode(text, false, about); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if about.Config.Name == "" {
		return nil, fmt.Errorf("%s names no stream", name)
	}
	return about, nil
}

func findArchive(dir string) (string, error) {
	var found []string
	for _, name := range []string{newArchiveFile, archiveFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			found = append(found, filepath.Join(dir, name))
		}
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%s has neither %s nor %s", dir, newArchiveFile, archiveFile)
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("%s has both %s and %s: remove the one that is out of date", dir, newArchiveFile, archiveFile)
}
