package dbserver

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// dataFolder is the folder of a server's files, below its own.
const dataFolder = "data"

// populate creates the files of a new server. Installing them takes seconds, so the first server of an installation
// leaves a template in the user's cache folder, and later ones copy it.
func (s *Server) populate() error {
	data := filepath.Join(s.dir, dataFolder)
	template, err := s.templatePath()
	if err != nil {
		return s.kind.files(s)
	}
	if _, err := os.Stat(template); err == nil {
		return copyData(data, template)
	}
	if err := s.kind.files(s); err != nil {
		return err
	}
	saveTemplate(template, data)
	return nil
}

// templatePath names the template after the installed programs, so an upgrade gets a new one.
func (s *Server) templatePath() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	digest := sha256.New()
	for _, name := range s.kind.programs {
		info, err := os.Stat(s.programs[name])
		if err != nil {
			return "", err
		}
		fmt.Fprintln(digest, s.programs[name], info.Size(), info.ModTime().UnixNano())
	}
	return filepath.Join(cache, "trellis-test", fmt.Sprintf("%s-%x", s.kind.Name, digest.Sum(nil)[:8])), nil
}

// saveTemplate publishes a copy of data atomically. A failure, such as losing to another process, costs only time.
func saveTemplate(template, data string) {
	if os.MkdirAll(filepath.Dir(template), 0o755) != nil {
		return
	}
	draft, err := os.MkdirTemp(filepath.Dir(template), "draft")
	if err != nil {
		return
	}
	defer os.RemoveAll(draft)
	if os.CopyFS(draft, os.DirFS(data)) == nil {
		_ = os.Rename(draft, template)
	}
}

// copyData copies a template, with the owner and mode that the servers require.
func copyData(data, template string) error {
	if err := os.CopyFS(data, os.DirFS(template)); err != nil {
		return err
	}
	if err := os.Chmod(data, 0o700); err != nil {
		return err
	}
	return filepath.WalkDir(data, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return chownToServer(path)
	})
}
