package terminal

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// ErrInterrupted: the user did not answer but pressed Ctrl-C or Ctrl-D.
var ErrInterrupted = errors.New("interrupted")

// Secrets asks for secrets. From a terminal they are read after a prompt and
// without being shown; from anything else a line each, without prompt.
type Secrets struct {
	fd    int
	typed *term.Terminal // nil when the input is no terminal
	lines *bufio.Reader  // nil when it is one
}

// NewSecrets returns a reader of secrets; the prompts go to prompts.
func NewSecrets(in io.Reader, prompts io.Writer) *Secrets {
	if !Is(in) {
		return &Secrets{lines: bufio.NewReader(in)}
	}
	both := struct {
		io.Reader
		io.Writer
	}{in, prompts}
	return &Secrets{fd: int(in.(*os.File).Fd()), typed: term.NewTerminal(both, "")}
}

// Typed reports whether the secrets come from a terminal.
func (s *Secrets) Typed() bool { return s.typed != nil }

// Read returns the next secret, without the end of its line. The error is io.EOF
// when there is none, and from a terminal [ErrInterrupted] or that of ctx.
func (s *Secrets) Read(ctx context.Context, prompt string) (string, error) {
	if s.Typed() {
		return s.unseen(ctx, prompt)
	}
	line, err := s.lines.ReadString('\n')
	if errors.Is(err, io.EOF) && line != "" {
		err = nil
	}
	return strings.TrimRight(strings.TrimPrefix(line, "\ufeff"), "\r\n"), err // a file may begin with a BOM
}

// unseen reads a line that the terminal does not show, from before the prompt on:
// some type as soon as they see it. The terminal is left as it was.
func (s *Secrets) unseen(ctx context.Context, prompt string) (secret string, err error) {
	before, err := term.MakeRaw(s.fd)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, term.Restore(s.fd, before)) }()
	type answer struct {
		secret string
		err    error
	}
	answers := make(chan answer, 1)
	go func() {
		secret, err := s.typed.ReadPassword(prompt)
		answers <- answer{secret, err}
	}()
	select {
	case a := <-answers:
		if errors.Is(a.err, io.EOF) {
			a.err = ErrInterrupted
		}
		return a.secret, a.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
