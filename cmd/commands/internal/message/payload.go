package message

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

var (
	errNoSubject  = usage.Errorf("a subject is missing")
	errLinesAlone = usage.Errorf("-lines reads standard input: leave the message out")
)

func payloadFlags() []cli.Flag {
	return []cli.Flag{
		headerFlag(),
		&cli.BoolFlag{Name: "lines", Usage: "each line of standard input is a message"},
		&cli.IntFlag{Name: "count", Value: 1, Usage: "send every message `N` times"},
	}
}

// payloads returns the messages to send: the argument after the subject, or else standard input, whole or line by line.
func payloads(cmd *cli.Command) (subject string, each iter.Seq2[[]byte, error], err error) {
	args := cmd.Args().Slice()
	in := cmd.Root().Reader
	switch {
	case len(args) == 0 || args[0] == "":
		return "", nil, errNoSubject
	case len(args) > 2:
		return "", nil, usage.Errorf("unexpected argument %q: quote a message of several words", args[2])
	case len(args) == 2 && cmd.Bool("lines"):
		return "", nil, errLinesAlone
	case len(args) == 2:
		return args[0], single([]byte(args[1])), nil
	}
	if terminal.Is(in) {
		fmt.Fprintln(cmd.Root().ErrWriter, "Reading the message from the terminal; Ctrl-D ends it.")
	}
	if cmd.Bool("lines") {
		return args[0], lines(in), nil
	}
	body, err := io.ReadAll(in)
	if err != nil {
		return "", nil, fmt.Errorf("reading the message: %w", err)
	}
	return args[0], single(body), nil
}

func single(body []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) { yield(body, nil) }
}

// lines yields lines as they arrive, without their line endings.
func lines(in io.Reader) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for r := bufio.NewReader(in); ; {
			line, err := r.ReadBytes('\n')
			ended := errors.Is(err, io.EOF)
			if err != nil && !ended {
				yield(nil, fmt.Errorf("reading messages: %w", err))
				return
			}
			if ended && len(line) == 0 {
				return
			}
			line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
			if !yield(line, nil) || ended {
				return
			}
		}
	}
}
