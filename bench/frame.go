package main

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
)

// readSize is how much a raw connection asks for at once.
const readSize = 128 << 10

// writeSize is about how much a flooding raw publisher sends at once.
const writeSize = 64 << 10

// errProtocol is wrapped by errors about bytes that a server should not have sent.
var errProtocol = errors.New("unexpected bytes from the server")

// A frame is one message as it arrived. Its parts are valid until the next read.
type frame struct {
	reply   []byte // empty without a reply subject
	payload []byte
	length  int // of the whole frame in bytes
}

// parseFrame returns the MSG or HMSG frame at the beginning of b, or ok false when
// more bytes are needed. The headers of an HMSG are not part of its payload.
func parseFrame(b []byte) (f frame, ok bool, err error) {
	end := bytes.IndexByte(b, '\n')
	if end < 0 {
		return frame{}, false, nil
	}
	f, header, size, err := parseLine(bytes.TrimSuffix(b[:end], []byte("\r")))
	if err != nil {
		return frame{}, false, err
	}
	start := end + 1
	f.length = start + size + len("\r\n")
	if len(b) < f.length {
		return frame{}, false, nil
	}
	f.payload = b[start+header : start+size]
	return f, true, nil
}

// parseLine takes a line apart that begins a message:
// MSG <subject> <sid> [reply] <size>, HMSG <subject> <sid> [reply] <header> <size>.
func parseLine(line []byte) (f frame, header, size int, err error) {
	verb, line, _ := bytes.Cut(line, []byte(" "))
	_, line, _ = bytes.Cut(line, []byte(" "))
	_, line, _ = bytes.Cut(line, []byte(" "))
	rest, digits := cutLast(line)
	if bytes.Equal(verb, []byte("HMSG")) {
		var headerDigits []byte
		rest, headerDigits = cutLast(rest)
		header, err = strconv.Atoi(string(headerDigits))
	}
	size, sizeErr := strconv.Atoi(string(digits))
	if err != nil || sizeErr != nil || header < 0 || size < header || !isMessage(verb) {
		return frame{}, 0, 0, fmt.Errorf("%w: %.80q", errProtocol, line)
	}
	return frame{reply: rest}, header, size, nil
}

func isMessage(verb []byte) bool {
	return bytes.Equal(verb, []byte("MSG")) || bytes.Equal(verb, []byte("HMSG"))
}

// cutLast cuts the last word off a line.
func cutLast(line []byte) (before, last []byte) {
	at := bytes.LastIndexByte(line, ' ')
	return line[:max(at, 0)], line[at+1:]
}

// A frameReader takes the stream of a raw connection apart.
type frameReader struct {
	conn rawConn
	buf  []byte
	from int // buf[from:to] is unread
	to   int

	beforeRead func() error // runs before each read, which may wait; nil for nothing
}

func newFrameReader(c rawConn) *frameReader {
	return &frameReader{conn: c, buf: make([]byte, readSize)}
}

// next returns the next message and waits for it. In between it answers a PING
// and passes over an INFO.
func (r *frameReader) next() (frame, error) {
	for {
		unread := r.buf[r.from:r.to]
		line, _, whole := bytes.Cut(unread, []byte("\n"))
		switch {
		case !whole:
		case bytes.HasPrefix(line, []byte("MSG ")), bytes.HasPrefix(line, []byte("HMSG ")):
			f, ok, err := parseFrame(unread)
			if err != nil {
				return frame{}, err
			}
			if ok {
				r.from += f.length
				return f, nil
			}
		case bytes.HasPrefix(line, []byte("INFO ")):
			r.from += len(line) + 1
			continue
		case bytes.HasPrefix(line, []byte("PING")):
			r.from += len(line) + 1
			if err := r.conn.write([]byte("PONG\r\n")); err != nil {
				return frame{}, err
			}
			continue
		default:
			return frame{}, fmt.Errorf("%w: %.80q", errProtocol, line)
		}
		if err := r.fill(); err != nil {
			return frame{}, err
		}
	}
}

// fill reads more, after moving what is unread to the front.
func (r *frameReader) fill() error {
	if r.beforeRead != nil {
		if err := r.beforeRead(); err != nil {
			return err
		}
	}
	r.to = copy(r.buf, r.buf[r.from:r.to])
	r.from = 0
	if r.to == len(r.buf) {
		return fmt.Errorf("%w: a message larger than %d bytes", errProtocol, len(r.buf))
	}
	n, err := r.conn.read(r.buf[r.to:])
	r.to += n
	return err
}

// appendPub appends a PUB frame with a reply subject, if there is one.
func appendPub(b []byte, subject, reply string, payload []byte) []byte {
	b = append(append(b, "PUB "...), subject...)
	if reply != "" {
		b = append(append(b, ' '), reply...)
	}
	b = append(b, ' ')
	b = strconv.AppendInt(b, int64(len(payload)), 10)
	b = append(b, "\r\n"...)
	b = append(b, payload...)
	return append(b, "\r\n"...)
}

// A block is a run of whole frames, written at once.
type block struct {
	bytes  []byte
	frames int64
}

// blocks prepares what a flooding publisher writes over and over: all subjects
// in turn, in blocks of about writeSize bytes and of most messages at most. The
// last block begins over with the first subjects to be as long as the others.
func blocks(p publication, reply string, most int64) []block {
	payload := filler(p.size)
	if p.payload != "" {
		payload = []byte(p.payload)
	}
	var all []block
	var current block
	for i := 0; ; i++ {
		subject := p.subjects[i%len(p.subjects)]
		if p.header == "" {
			current.bytes = appendPub(current.bytes, subject, reply, payload)
		} else {
			current.bytes = fmt.Appendf(current.bytes, "HPUB %s %d %d\r\n%s%s\r\n",
				subject, len(p.header), len(p.header)+len(payload), p.header, payload)
		}
		current.frames++
		if len(current.bytes) < writeSize && current.frames < most {
			continue
		}
		all = append(all, current)
		if i+1 >= len(p.subjects) {
			return all
		}
		current = block{}
	}
}

// filler returns a payload of the size.
func filler(size int) []byte { return bytes.Repeat([]byte{'x'}, size) }
