package certs

import (
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/textfile"
)

// readSaved reads a response that saveResponse has written.
func readSaved(file string, leaf, issuer *x509.Certificate) (*ocspResponse, error) {
	if file == "" {
		return nil, fs.ErrNotExist
	}
	raw, err := textfile.ReadRaw(file, maxResponseSize)
	if err != nil {
		return nil, err
	}
	return parseResponse(raw, leaf, issuer)
}

// saveResponse writes a response to a file, for the next start. An empty path does nothing.
func saveResponse(file string, a *ocspResponse) error {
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
