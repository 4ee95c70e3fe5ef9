package identity

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	crlf = "\r\n"
	// mqttProperty is the field of an MQTT user property that a header line cannot hold as it is. Its value is the
	// key and the value in base64url, with a dot between them.
	mqttProperty = "Nmqtt-User-Property"
)

// Driver is the identity driver.
type Driver struct{}

// Describe implements [transform.Driver].
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name:    "identity",
		Summary: "writes the publisher's identity to a header, and removes forged ones",
		Hooks: transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver |
			transform.OnIngest,
		Reads:      transform.Header | transform.Publisher,
		Writes:     transform.Header,
		Deployable: true,
		Options:    table,
	}
}

// NeverPasses tells the host that a message without a result must not pass, because it may have a forged header.
func (Driver) NeverPasses() {}

// Signatures returns the lines of a header block that a subscriber would take for the driver's field.
func (Driver) Signatures(settings *option.Settings, block []byte) (lines [][]byte) {
	s := stamper{name: headerOption.Get(settings)}
	for line := range bytes.Lines(block) {
		if s.isForged(line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// Open implements [transform.Driver].
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	return &stamper{name: headerOption.Get(settings), value: values[valueOption.Get(settings)]}, nil
}

// stamper writes one header.
type stamper struct {
	name  string
	value func(*transform.Identity) string
}

// Transform implements [transform.Transformer].
func (s *stamper) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	value := ""
	if batch.Publisher != nil {
		value = escape(s.value(batch.Publisher))
	}
	var bare transform.Message // has the block for a message without headers, if there is a value
	ending := []byte(crlf)     // the field, if there is a value, and the empty line
	if value != "" {
		w := header.New(make([]byte, 0, 128))
		w.Add(s.name, value)
		bare.Header = w.End()
		ending = bare.Header[len(header.VersionLine):]
	}
	for i := range batch.Messages {
		switch block := batch.Messages[i].Header; {
		case len(block) > 0:
			s.rewrite(block, ending, answer)
		case value == "":
			answer.Keep()
		default:
			answer.Alter(transform.Header, &bare)
		}
	}
	return nil
}

// rewrite answers with a copy of a block that has no forged field, and has ending in place of its empty line.
func (s *stamper) rewrite(original, ending []byte, answer *transform.Answer) {
	block := original
	if !header.Valid(block) {
		block = header.AppendSet(nil, block, s.name, nil) // removes a forged field that is itself the flaw
		if !header.Valid(block) {
			answer.Reject("malformed header block")
			return
		}
	}
	out := answer.Scratch(len(block) + len(ending))
	for line := range bytes.Lines(block[:len(block)-len(crlf)]) {
		if len(out) == 0 || !s.isForged(line) {
			out = append(out, line...)
		}
	}
	out = append(out, ending...)
	switch string(out) {
	case string(original):
		answer.Keep()
	case header.VersionLine + crlf:
		answer.Replace(transform.Change{}.WithHeader(nil))
	default:
		answer.Replace(transform.Change{}.WithHeader(out))
	}
}

// isForged reports whether a subscriber would take a well-formed field for the driver's.
func (s *stamper) isForged(line []byte) bool {
	name, value, _ := bytes.Cut(line, []byte{':'})
	if bytes.EqualFold(name, []byte(mqttProperty)) {
		key, _, _ := bytes.Cut(bytes.TrimSpace(value), []byte{'.'})
		decoded, _ := base64.RawURLEncoding.AppendDecode(nil, bytes.TrimRight(key, "="))
		name = bytes.TrimSpace(decoded)
	}
	return bytes.EqualFold(name, []byte(s.name))
}

// Close implements [transform.Transformer].
func (*stamper) Close(context.Context) error { return nil }

// escape percent-encodes what a header value cannot hold: control characters, and white space at either end, which
// clients trim. Otherwise the user "admin " would look like "admin".
func escape(value string) string {
	trimmed := strings.TrimSpace(value)
	if len(trimmed) == len(value) && !strings.ContainsFunc(value, unicode.IsControl) {
		return value
	}
	from := strings.Index(value, trimmed)
	var out []byte
	for i := range len(value) {
		if c := value[i]; c < ' ' || c == 0x7f || i < from || i >= from+len(trimmed) {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}
