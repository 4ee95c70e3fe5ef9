package selector

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/sdk/transform"
)

// Spec is what a consumer's metadata asks for. An empty field asks for nothing.
type Spec struct{ Filter, Transform, OrderBy string }

// SpecOf reads a consumer's metadata.
func SpecOf(metadata map[string]string) Spec {
	return Spec{
		Filter: metadata[metakey.Filter], Transform: metadata[metakey.Transform], OrderBy: metadata[metakey.OrderBy],
	}
}

// IsZero reports whether the consumer needs no selector.
func (s Spec) IsZero() bool { return s == Spec{} }

// OrdersByHeader reports whether the keys of messages are the values of a header.
func (s Spec) OrdersByHeader() bool {
	source, err := parseKeySource(s.OrderBy)
	return err == nil && source.header != ""
}

// keySource says where the key of a message is. With the zero value, the key is the whole subject.
type keySource struct {
	token  int // of the subject, from 1
	header string
}

// parseKeySource reads the value of metakey.OrderBy.
func parseKeySource(text string) (keySource, error) {
	kind, argument, _ := strings.Cut(text, ":")
	switch {
	case text == "subject":
		return keySource{}, nil
	case kind == "token":
		n, err := strconv.ParseUint(argument, 10, 15)
		if err != nil || n == 0 {
			return keySource{}, fmt.Errorf("%.64q: want token:N, where the first token is 1", text)
		}
		return keySource{token: int(n)}, nil
	case kind == "header":
		invalid := func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }
		if argument == "" || strings.ContainsFunc(argument, invalid) {
			return keySource{}, fmt.Errorf("%.64q: want header:NAME, in printable ASCII without spaces", text)
		}
		return keySource{header: argument}, nil
	}
	return keySource{}, fmt.Errorf("%.64q: want subject, token:N or header:NAME", text)
}

// keyOf returns the key of a message, which is empty if it has none.
func (k keySource) keyOf(m *transform.Message) []byte {
	if k.header != "" {
		return header.GetFold(m.Header, k.header)
	}
	key := m.Subject
	if k.token == 0 {
		return key
	}
	for n := 1; n < k.token && len(key) > 0; n++ {
		_, key, _ = bytes.Cut(key, []byte{'.'})
	}
	key, _, _ = bytes.Cut(key, []byte{'.'})
	return key
}
