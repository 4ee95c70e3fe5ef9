package broker

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/session"
)

// interrupted is a transport that keeps what it is given. While it is given an error it does something else.
type interrupted struct {
	text      strings.Builder
	meanwhile func()
}

func (o *interrupted) TryWrite(bufs [][]byte) (n int, err error) {
	for _, b := range bufs {
		o.text.Write(b)
		n += len(b)
	}
	if do := o.meanwhile; do != nil && strings.Contains(o.text.String(), "-ERR") {
		o.meanwhile = nil
		do()
	}
	return n, nil
}
func (o *interrupted) Write(bufs [][]byte) (int, error) { return o.TryWrite(bufs) }
func (o *interrupted) Interrupt()                       {}

// A client is told once why it has to go, when somebody else finds out at the same time.
func TestClientIsExpelledOnce(t *testing.T) {
	t.Parallel()
	b, err := New(Options{DontListen: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Shutdown()
	out := new(interrupted)
	c, err := b.Attach(Conn{Transport: out})
	if err != nil {
		t.Fatal(err)
	}
	out.meanwhile = func() { c.conn().Evict(session.ErrAuthorization, session.AuthFailure) }
	c.conn().Evict(session.ErrAuthorization, session.AuthFailure)
	c.Finish(nil)
	if text := out.text.String(); strings.Count(text, "-ERR") != 1 {
		t.Errorf("told %q", text)
	}
}
