package message

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
)

// printer writes received messages.
type printer struct {
	out io.Writer
	// raw prints only the payload and a newline.
	raw     bool
	printed int
}

// print writes a message. remark is appended to its heading.
func (p *printer) print(m *nats.Msg, remark string) error {
	p.printed++
	if p.raw {
		_, err := fmt.Fprintf(p.out, "%s\n", m.Data)
		return err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "[#%d] Received on %q", p.printed, m.Subject)
	if m.Reply != "" {
		fmt.Fprintf(&text, " with reply %q", m.Reply)
	}
	text.WriteString(remark + "\n")
	for _, name := range slices.Sorted(maps.Keys(m.Header)) {
		for _, value := range m.Header[name] {
			fmt.Fprintf(&text, "%s: %s\n", name, value)
		}
	}
	if len(m.Header) > 0 {
		text.WriteString("\n")
	}
	fmt.Fprintf(&text, "%s\n\n", m.Data)
	_, err := io.WriteString(p.out, text.String())
	return err
}
