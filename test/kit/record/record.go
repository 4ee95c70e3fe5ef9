package record

import (
	"bytes"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/wire"
)

// Variable is the environment variable that names the folder of the record. A file there has the name of a test in its first line, and a
// document in each of the others.
const Variable = "TRELLIS_TEST_RECORD"

const lineEnd = "\r\n"

// Option has what a connection without TLS receives recorded at the end of the test, if the environment asks for it.
func Option(tb testing.TB) nats.Option {
	folder := os.Getenv(Variable)
	if folder == "" {
		return nil
	}
	r := new(recorder)
	tb.Cleanup(func() {
		if err := r.save(folder, tb.Name()); err != nil {
			tb.Error(err)
		}
	})
	return nats.SetCustomDialer(r)
}

type recorder struct {
	mu   sync.Mutex
	text []byte
}

func (r *recorder) Dial(network, address string) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, wire.Patience)
	if err != nil {
		return nil, err
	}
	return &tap{Conn: conn, to: r}, nil
}

// note keeps a payload that says its type or that answers a publish.
func (r *recorder) note(payload []byte) {
	for _, beginning := range []string{`{"type":"io.nats.jetstream.`, `{"stream":`, `{"error":`} {
		if bytes.HasPrefix(payload, []byte(beginning)) {
			r.mu.Lock()
			r.text = append(append(r.text, payload...), '\n')
			r.mu.Unlock()
		}
	}
}

func (r *recorder) save(folder, test string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.text) == 0 {
		return nil
	}
	file, err := os.CreateTemp(folder, "")
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.Write(append([]byte(test+"\n"), r.text...))
	return err
}

// tap passes on whole messages only: a broker that is killed leaves half a one.
type tap struct {
	net.Conn
	to   *recorder
	rest []byte
}

func (t *tap) Read(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	t.rest = append(t.rest, p[:n]...)
	for t.operation() {
	}
	return n, err
}

// operation takes one from what was read, if it is whole.
func (t *tap) operation() bool {
	line, rest, whole := bytes.Cut(t.rest, []byte(lineEnd))
	size, message := wire.PayloadSize(line)
	if !whole || message && len(rest) < size+len(lineEnd) {
		return false
	}
	if message {
		payload := rest[:size]
		if line[0] == 'H' {
			_, payload, _ = bytes.Cut(payload, []byte(lineEnd+lineEnd))
		}
		t.to.note(payload)
		rest = rest[size+len(lineEnd):]
	}
	t.rest = rest
	return true
}
