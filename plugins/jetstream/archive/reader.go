package archive

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
)

// Read yields what an archive holds, in order. An error is the last item.
func Read(r io.Reader) iter.Seq2[*Item, error] {
	return func(yield func(*Item, error) bool) {
		content := bufio.NewReaderSize(newFrameReader(r), 64<<10)
		begin, err := content.Peek(len(magic))
		if err != nil {
			yield(nil, broken(err))
			return
		}
		if string(begin) != magic {
			readFiles(content, yield)
			return
		}
		_, _ = content.Discard(len(magic)) // they have been seen
		e := entries{content: content}
		for {
			item, err := e.next()
			if errors.Is(err, io.EOF) {
				return
			}
			if !yield(item, err) || err != nil {
				return
			}
		}
	}
}

// entries reads one entry after the other.
type entries struct {
	content *bufio.Reader
	begun   bool
	lastSeq uint64
	memory  []byte
}

// next returns io.EOF behind the last entry.
func (e *entries) next() (*Item, error) {
	var m Item
	name, err := e.size(maxName)
	if err == nil {
		m.Time, err = binary.ReadVarint(e.content)
	}
	if err == nil {
		m.Seq, err = binary.ReadUvarint(e.content)
	}
	var header, payload int
	if err == nil {
		header, err = e.size(maxPart)
	}
	if err == nil {
		payload, err = e.size(maxPart)
	}
	if err != nil {
		return nil, broken(err)
	}
	if name == 0 && e.begun {
		if m.Time != 0 || m.Seq != 0 || header != 0 || payload != 0 { // the end marker is all zeros
			return nil, fmt.Errorf("%w: an entry without a name after message %d", ErrMalformed, e.lastSeq)
		}
		return nil, io.EOF
	}
	if err := e.fill(name + header + payload); err != nil {
		return nil, broken(err)
	}
	m.Name, m.Header, m.Payload = string(e.memory[:name]), e.memory[name:name+header], e.memory[name+header:]
	return e.classify(&m)
}

// fill reads so many bytes into the memory. It takes no more of that than comes, whatever the archive says.
func (e *entries) fill(size int) error {
	const most = 1 << 20 // at a time
	e.memory = e.memory[:0]
	for len(e.memory) < size {
		at, n := len(e.memory), min(size-len(e.memory), most)
		e.memory = slices.Grow(e.memory, n)[:at+n]
		if _, err := io.ReadFull(e.content, e.memory[at:]); err != nil {
			return err
		}
	}
	return nil
}

// classify finds out what an entry is: only messages have a sequence.
func (e *entries) classify(m *Item) (*Item, error) {
	consumer, isConsumer := strings.CutPrefix(m.Name, consumersFolder)
	switch {
	case m.Seq > e.lastSeq:
		m.Kind, e.lastSeq = Message, m.Seq
	case m.Seq != 0:
		return nil, fmt.Errorf("%w: message %d follows message %d", ErrMalformed, m.Seq, e.lastSeq)
	case !e.begun && m.Name == stateName:
		e.begun = true
		m.Kind, m.Document = State, m.Payload
		return m, nil
	case isConsumer:
		m.Kind, m.Name, m.Document = Consumer, consumer, m.Payload
	default:
		return nil, fmt.Errorf("%w: entry %.100q", ErrMalformed, m.Name)
	}
	if !e.begun {
		return nil, fmt.Errorf("%w: no state", ErrMalformed)
	}
	return m, nil
}

// size reads the size of a part.
func (e *entries) size(most uint64) (int, error) {
	n, err := binary.ReadUvarint(e.content)
	if err == nil && n > most {
		err = fmt.Errorf("%w: a part has %d bytes", ErrMalformed, n)
	}
	return int(n), err
}

// broken is what the end of the content means where more must come.
func broken(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrTruncated
	}
	return err
}
