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

// ErrInterrupted means that the user pressed Ctrl-C or Ctrl-D at a prompt.
var ErrInterrupted = errors.New("interrupted")

// Secrets reads secrets. On a terminal it prompts and turns echo off. From other input it reads one line each, without
// a prompt.
type Secrets struct {
	fd    int
	typed *term.Terminal // nil when the input is not a terminal
	lines *bufio.Reader  // nil when the input is a terminal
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

// Read returns the next secret, without its line ending. The error is io.EOF at the end of the input. On a terminal it
// may be [ErrInterrupted] or that of ctx.
func (s *Secrets) Read(ctx context.Context, prompt string) (string, error) {
	if s.Typed() {
		return s.readWithoutEcho(ctx, prompt)
	}
	line, err := s.lines.ReadString('\n')
	if errors.Is(err, io.EOF) && line != "" {
		err = nil
	}
	return strings.TrimRight(strings.TrimPrefix(line, "\ufeff"), "\r\n"), err // a file may begin with a BOM
}

// readWithoutEcho reads a line and then restores the terminal. It turns echo off before the prompt, because input may
// follow at once.
func (s *Secrets) readWithoutEcho(ctx context.Context, prompt string) (secret string, err error) {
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
