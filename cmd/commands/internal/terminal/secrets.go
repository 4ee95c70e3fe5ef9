package terminal

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/trellismq/trellis/sdk/textfile"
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
		text, _ := textfile.NewReader(in) // errors come with the text
		return &Secrets{lines: bufio.NewReader(text)}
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
	line, err := s.lines.ReadBytes('\n')
	if errors.Is(err, io.EOF) && len(line) > 0 {
		err = nil
	}
	if err != nil {
		return "", err
	}
	line, err = textfile.Decode(line) // each of several joined files may begin with a byte-order mark
	return strings.TrimRight(string(line), "\r\n"), err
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
