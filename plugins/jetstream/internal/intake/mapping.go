package intake

import (
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Mapping is a compiled subject transform of a stream configuration. A nil Mapping changes no subject.
type Mapping struct {
	source      string
	destination *mapping.Transform
}

// NewMapping compiles a subject transform. It returns nil for one that is nil or has no destination.
func NewMapping(t *api.SubjectTransform) (*Mapping, error) {
	destination, err := t.Compile()
	if destination == nil || err != nil {
		return nil, err
	}
	return &Mapping{source: t.From(), destination: destination}, nil
}

// Append appends the mapped subject. If the mapping does not apply to name, it returns dst and false.
func (m *Mapping) Append(dst, name []byte) (mapped []byte, ok bool) {
	if m == nil || !subject.Matches(m.source, name) {
		return dst, false
	}
	return m.destination.Append(dst, name), true
}
