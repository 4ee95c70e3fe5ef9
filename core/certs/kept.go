package certs

import (
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/textfile"
)

// readKept reads an answer that keep has written.
func readKept(file string, leaf, issuer *x509.Certificate) (*answer, error) {
	if file == "" {
		return nil, fs.ErrNotExist
	}
	raw, err := textfile.ReadRaw(file, longestAnswer)
	if err != nil {
		return nil, err
	}
	return readAnswer(raw, leaf, issuer)
}

// keep writes an answer to a file, for the next start; without a file it does
// nothing.
func keep(file string, a *answer) error {
	if file == "" {
		return nil
	}
	return replace(file, a.raw)
}

// replace writes a file atomically, and creates its directory if need be.
func replace(file string, contents []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return fsync.WriteShared(file, contents)
}
