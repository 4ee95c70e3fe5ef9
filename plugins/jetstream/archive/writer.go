package archive

import (
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/s2"
)

// Writer writes an archive.
type Writer struct {
	frames *s2.Writer
	head   []byte
}

// NewWriter begins an archive with the state of the stream.
func NewWriter(w io.Writer, state []byte) (*Writer, error) {
	// One frame after the other: who reads holds the writer back.
	a := &Writer{frames: s2.NewWriter(w, s2.WriterConcurrency(1))}
	if _, err := io.WriteString(a.frames, magic); err != nil {
		return nil, err
	}
	return a, a.add(&Item{Name: stateName, Payload: state})
}

// Consumer adds a consumer. All of them come before the messages.
func (a *Writer) Consumer(name string, document []byte) error {
	return a.add(&Item{Name: consumersFolder + name, Payload: document})
}

// Message adds a message; their sequences rise.
func (a *Writer) Message(m *Item) error { return a.add(m) }

// Flush ends the current frame, so that a reader can decode all that has been added.
func (a *Writer) Flush() error { return a.frames.Flush() }

// Close ends the archive. What it was written to stays open.
func (a *Writer) Close() error {
	if err := a.add(new(Item)); err != nil {
		return err
	}
	return a.frames.Close()
}

func (a *Writer) add(m *Item) error {
	head := binary.AppendUvarint(a.head[:0], uint64(len(m.Name)))
	head = binary.AppendVarint(head, m.Time)
	head = binary.AppendUvarint(head, m.Seq)
	head = binary.AppendUvarint(head, uint64(len(m.Header)))
	head = binary.AppendUvarint(head, uint64(len(m.Payload)))
	a.head = append(head, m.Name...)
	for _, part := range [][]byte{a.head, m.Header, m.Payload} {
		if _, err := a.frames.Write(part); err != nil {
			return err
		}
	}
	return nil
}
