package line

import (
	"bytes"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/core/codec"
)

// checkText checks that any payload is delivered as one line, and that publishing that line gives the same payload.
func checkText(t *testing.T, payload []byte) {
	c := lineCodec{lines: new(atomic.Uint64)}
	line := c.AppendMessage(nil, codec.Subscribe{}, codec.Message{Subject: []byte(`a\n`), Payload: payload})
	if bytes.IndexAny(line, "\r\n") != len(line)-1 {
		t.Fatalf("%q is delivered as %q", payload, line)
	}
	copy(line, "pub")
	if op, n, err := c.Decode(line[:len(line)-1]); op != nil || n != 0 || err != nil {
		t.Fatalf("the incomplete line %q gives %v, %d, %v", line, op, n, err)
	}
	op, n, err := c.Decode(append(line, "sub next\n"...))
	got, _ := op.(codec.Publish)
	if err != nil || n != len(line) || string(got.Subject) != `a\n` || !bytes.Equal(got.Payload, payload) {
		t.Fatalf("%q gives %q, %d, %v", line, op, n, err)
	}
}

// checkInput checks that any input is consumed up to its first line feed, or not at all.
func checkInput(t *testing.T, input []byte) {
	op, n, _ := lineCodec{lines: new(atomic.Uint64)}.Decode(input)
	if n != bytes.IndexByte(input, '\n')+1 || n == 0 && op != nil {
		t.Fatalf("%q gives %v, %d", input, op, n)
	}
}

func TestAnyBytesStayText(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"\n", "\r", `\`, "n", "r", " ", "\x00", "\xff", "\ufeff", "pub ", "sub ", "login "}
	for range 2000 {
		var text []byte
		for range random.IntN(12) {
			text = append(text, parts[random.IntN(len(parts))]...)
		}
		checkText(t, text)
		checkInput(t, text)
	}
}

func TestInvalidEscapeIsRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{`pub a \t`, `pub a \`, `pub a \\\`} {
		if op, err := parse([]byte(line)); err != errEscape {
			t.Errorf("%s gives %v, %v", line, op, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("login ann secret\r\npub a one\\ntwo\\\\\nsub a.*\n"))
	f.Fuzz(func(t *testing.T, input []byte) {
		checkText(t, input)
		checkInput(t, input)
	})
}
