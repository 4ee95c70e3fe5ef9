package process

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/sdk/proto"
)

// HandshakeError means that a program is not a plugin, or is incompatible with this broker.
type HandshakeError struct{ Reason string }

func (e *HandshakeError) Error() string { return "not a usable plugin: " + e.Reason }

// maxHandshake limits the handshake line, which may hold a certificate.
const maxHandshake = 16 << 10

// handshake is the standard output of a process. Its first line gives the plugin's address, and is validated and passed
// to go-plugin. The rest is ordinary output.
type handshake struct {
	to     *io.PipeWriter // go-plugin reads the line there
	rest   *output
	line   []byte
	said   bool
	failed error // written by Write, read once the process has ended or to was closed
}

// Write implements io.Writer.
func (h *handshake) Write(text []byte) (int, error) {
	if h.said {
		return h.rest.Write(text)
	}
	line, rest, ended := bytes.Cut(text, []byte("\n"))
	h.line = append(h.line, line[:min(len(line), maxHandshake-len(h.line))]...)
	if !ended && len(h.line) < maxHandshake {
		return len(text), nil
	}
	h.said = true
	h.failed = check(string(h.line))
	if h.failed == nil {
		_, _ = h.to.Write(append(h.line, '\n')) // has no reader after the start has timed out
	}
	_ = h.to.CloseWithError(io.EOF)
	_, _ = h.rest.Write(rest)
	return len(text), nil
}

// check returns a *HandshakeError unless line is a compatible handshake: core version, version, network, address,
// protocol, certificate.
func check(line string) error {
	line = strings.TrimSpace(line)
	parts := strings.Split(line, "|")
	if len(parts) < 5 || parts[0] != "1" {
		return &HandshakeError{fmt.Sprintf("expected a handshake line, got %.80q", line)}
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
