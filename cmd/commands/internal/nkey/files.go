package nkey

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/textfile"
)

// files reads what the flags name.
type files struct{ stdin io.Reader }

// read returns the contents of a file; that of "-" is standard input.
func (f files) read(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(f.stdin)
	}
	return os.ReadFile(name)
}

// text is like read, but limits the size and decodes the contents as text.
func (f files) text(name string) ([]byte, error) {
	if name != "-" {
		return textfile.Read(name)
	}
	raw, err := io.ReadAll(io.LimitReader(f.stdin, textfile.MaxSize+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > textfile.MaxSize {
		return nil, fmt.Errorf("standard input: %w", textfile.ErrTooLarge)
	}
	return textfile.Decode(raw)
}

// key returns the first line of a file that is a key or a seed.
func (f files) key(name string) ([]byte, error) {
	content, err := f.text(name)
	if err != nil {
		return nil, err
	}
	defer wipe(content)
	for line := range bytes.Lines(content) {
		line = bytes.TrimSpace(line)
		if nkeys.IsValidEncoding(line) {
			return bytes.Clone(line), nil
		}
	}
	return nil, fmt.Errorf("%s: no key found", name)
}

// pair returns the key of the seed in a file.
func (f files) pair(name string) (nkeys.KeyPair, error) {
	seed, err := f.key(name)
	if err != nil {
		return nil, err
	}
	defer wipe(seed)
	pair, err := nkeys.FromSeed(seed)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return pair, nil
}

// wipe keeps secrets from staying in memory longer than needed.
func wipe(secret []byte) { clear(secret) }
