package certs

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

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

// replace writes a file as a whole, so that nobody ever reads half of it.
func replace(file string, contents []byte) error {
	dir := filepath.Dir(file)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	next, err := os.CreateTemp(dir, ".new-")
	if err != nil {
		return err
	}
	_, err = next.Write(contents)
	err = errors.Join(err, next.Close())
	if err == nil {
		err = os.Rename(next.Name(), file)
	}
	if err != nil {
		return errors.Join(err, os.Remove(next.Name()))
	}
	return nil
}
