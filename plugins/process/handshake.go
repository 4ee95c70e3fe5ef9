package process

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/sdk/proto"
)

// HandshakeError means that a program is not a plugin, or is incompatible with this broker.
type HandshakeError struct{ Reason string }

func (e *HandshakeError) Error() string { return "not a usable plugin: " + e.Reason }

// maxHandshake limits the handshake line, which may hold a certificate.
const maxHandshake = 16 << 10

// handshakeStart finds the handshake in a line. Output that lacks a line break may precede it.
var handshakeStart = regexp.MustCompile(`1\|\d+\|(unix|tcp)\|`)

// handshake is the standard output of a process. The line that gives the plugin's address is validated and passed to
// go-plugin. What comes before and after it is ordinary output.
type handshake struct {
	to     *io.PipeWriter // go-plugin reads the line there
	rest   *output
	line   []byte
	said   bool
	failed error // written by Write, read once the process has ended or to was closed
}

// Write implements io.Writer.
func (h *handshake) Write(text []byte) (int, error) {
	for part := range bytes.Lines(text) {
		if h.said {
			_, _ = h.rest.Write(part)
			continue
		}
		h.line = append(h.line, part...)
		if excess := len(h.line) - maxHandshake; excess > 0 {
			_, _ = h.rest.Write(h.line[:excess])
			h.line = h.line[excess:]
		}
		if bytes.HasSuffix(part, []byte("\n")) {
			h.endLine()
		}
	}
	return len(text), nil
}

// endLine logs a complete line, or passes it on if it is the handshake.
func (h *handshake) endLine() {
	line := h.line
	h.line = nil
	at := handshakeStart.FindIndex(line)
	if at == nil {
		_, _ = h.rest.Write(line)
		return
	}
	_, _ = fmt.Fprintf(h.rest, "%s\n", line[:at[0]])
	line = line[at[0]:]
	h.said = true
	h.failed = check(string(line))
	if h.failed == nil {
		_, _ = h.to.Write(line) // has no reader after the start has timed out
	}
	_ = h.to.CloseWithError(io.EOF)
}

// explain adds to the error of a start what the process, which has ended, has printed in place of a handshake.
func (h *handshake) explain(err error) error {
	if h.said {
		return err
	}
	_, _ = h.rest.Write(h.line)
	printed := h.rest.last()
	if printed == "" {
		return err
	}
	return fmt.Errorf("%w; %w", err, notHandshake(printed))
}

func notHandshake(line string) error {
	return &HandshakeError{fmt.Sprintf("expected a handshake line, got %.80q", line)}
}

// check returns a *HandshakeError unless line is a compatible handshake: core version, version, network, address,
// protocol, certificate.
func check(line string) error {
	line = strings.TrimSpace(line)
	parts := strings.Split(line, "|")
	if len(parts) < 5 {
		return notHandshake(line)
	}
	version, err := strconv.Atoi(parts[1])
	if err != nil || version != proto.Version {
		return &HandshakeError{fmt.Sprintf(
			"plugin uses protocol version %s, this broker uses version %d: rebuild it with a matching SDK",
			parts[1], proto.Version)}
	}
	if parts[4] != "grpc" {
		return &HandshakeError{fmt.Sprintf("plugin uses %q, this broker requires grpc", parts[4])}
	}
	return nil
}
