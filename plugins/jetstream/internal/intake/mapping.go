package intake

import (
	"math"
	"strings"

	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A mapping may turn a subject of n bytes into one of maxAdded + n*maxFactor, so that it cannot multiply the memory of
// a batch, nor a chain of sources that of a message.
const maxAdded, maxFactor = 1024, 4

// ErrLongSubject rejects a message whose subject a mapping would make too long.
var ErrLongSubject = api.ErrStreamStoreFailed.With(
	api.LimitMappedSubject + " 1024 bytes plus 4 times the original, or than 65535 bytes")

// ErrClosedSubject rejects a message that a mapping would turn into a client event.
var ErrClosedSubject = api.ErrStreamStoreFailed.With(runner.ErrClosedSubject.Error())

// Mapping is a compiled subject transform of a stream configuration. A nil Mapping changes no subject.
type Mapping struct {
	source      string
	destination *mapping.Transform
	copies      int // at most so many tokens of the destination come from the subject
}

// NewMapping compiles a subject transform. It returns nil for one that is nil or has no destination.
func NewMapping(t *api.SubjectTransform) (*Mapping, error) {
	destination, err := t.Compile()
	if destination == nil || err != nil {
		return nil, err
	}
	copies := strings.Count(t.Destination, "$") + strings.Count(t.Destination, "{{") + strings.Count(t.Destination, ">")
	return &Mapping{source: t.From(), destination: destination, copies: copies}, nil
}

// Check returns [ErrLongSubject] if Append must not be used for a subject.
func (m *Mapping) Check(name []byte) error {
	if m == nil {
		return nil
	}
	limit := int64(min(maxAdded+len(name)*maxFactor, math.MaxUint16))
	// A function at most doubles a token, and no number is longer than the call that yields it.
	if int64(len(m.destination.Destination()))+2*int64(m.copies)*int64(len(name)) <= limit {
		return nil
	}
	if mapped, _ := m.Append(nil, name); int64(len(mapped)) > limit {
		return ErrLongSubject
	}
	return nil
}

// Append appends the mapped subject. If the mapping does not apply to name, it returns dst and false.
func (m *Mapping) Append(dst, name []byte) (mapped []byte, ok bool) {
	if m == nil || !subject.Matches(m.source, name) {
		return dst, false
	}
	return m.destination.Append(dst, name), true
}
