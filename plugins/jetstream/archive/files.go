package archive

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// readFiles yields what the older form holds: a tar of files.
func readFiles(r io.Reader, yield func(*Item, error) bool) {
	input := &endReader{from: r}
	f := files{input: input, tar: tar.NewReader(input), yield: yield}
	if err := f.read(); err != nil && !errors.Is(err, errEnough) {
		yield(nil, err)
	}
}

// files goes through the files of a stream.
type files struct {
	input     *endReader
	tar       *tar.Reader
	yield     func(*Item, error) bool
	begun     bool
	consumers []*consumerFiles
}

// consumerFiles is what the files of a consumer say.
type consumerFiles struct {
	name   string
	config json.RawMessage
	state  consumerState
}

// errEnough: whoever reads has had enough.
var errEnough = errors.New("no more is wanted")

func (f *files) hand(m *Item) error {
	if !f.yield(m, nil) {
		return errEnough
	}
	return nil
}

func (f *files) read() error {
	for {
		header, err := f.tar.Next()
		switch {
		case f.input.ended && f.begun: // package tar accepts an archive that lacks its end marker
			return ErrTruncated
		case errors.Is(err, io.EOF):
			return f.end()
		case errors.Is(err, ErrTruncated), errors.Is(err, ErrMalformed):
			return err
		case err != nil:
			return fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		if header.Size > maxPart {
			return fmt.Errorf("%w: file %s has %d bytes", ErrMalformed, header.Name, header.Size)
		}
		content, err := io.ReadAll(f.tar)
		if err != nil {
			return broken(err)
		}
		if err := f.file(path.Clean(header.Name), content); err != nil {
			return err
		}
	}
}

// file deals with one file. Sums and indexes are not needed: the frames have sums of their own.
func (f *files) file(name string, content []byte) error {
	parts := strings.Split(name, "/")
	switch {
	case name == "error.txt":
		return fmt.Errorf("%w: the server failed while it wrote the backup: %.200q", ErrMalformed, content)
	case name == "meta.inf":
		f.begun = true
		return f.hand(&Item{Kind: Config, Document: content})
	case len(parts) == 2 && parts[0] == "msgs" && path.Ext(name) == ".blk":
		if !f.begun {
			return fmt.Errorf("%w: messages before the configuration", ErrMalformed)
		}
		return f.block(content)
	case len(parts) == 3 && parts[0] == "obs" && parts[2] == "meta.inf":
		f.consumer(parts[1]).config = content
	case len(parts) == 3 && parts[0] == "obs" && parts[2] == "o.dat":
		return f.consumer(parts[1]).state.decode(content)
	}
	return nil
}

// consumer returns what is known of a consumer.
func (f *files) consumer(name string) *consumerFiles {
	for _, c := range f.consumers {
		if c.name == name {
			return c
		}
	}
	c := &consumerFiles{name: name}
	f.consumers = append(f.consumers, c)
	return c
}

// end hands over the consumers, which have to be complete.
func (f *files) end() error {
	if !f.begun {
		return fmt.Errorf("%w: no configuration", ErrMalformed)
	}
	for _, c := range f.consumers {
		document, err := json.Marshal(struct {
			Config json.RawMessage `json:"config"`
			State  *consumerState  `json:"state"`
		}{c.config, &c.state})
		if err != nil {
			return fmt.Errorf("%w: consumer %s: %w", ErrMalformed, c.name, err)
		}
		if err := f.hand(&Item{Kind: Consumer, Name: c.name, Document: document}); err != nil {
			return err
		}
	}
	return nil
}
