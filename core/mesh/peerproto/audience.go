package peerproto

import "bytes"

// Audience says which receivers a frame is for. A message that has waited for its stream's leader travels twice: at
// once to its subscribers, and later to the stream.
type Audience uint8

// The audiences.
const (
	Everyone Audience = iota
	WithoutStream
	StreamOnly
)

// audienceMarks end a queue list. No list of three or more groups repeats its last.
var audienceMarks = [...]string{WithoutStream: "-stream $ $", StreamOnly: "+stream $ $"}

// Append appends the audience to a queue list, which may be empty.
func (a Audience) Append(queues []byte) []byte {
	if a != Everyone && len(queues) > 0 {
		queues = append(queues, ' ')
	}
	return append(queues, audienceMarks[a]...)
}

// CutAudience returns the audience of a queue list, and the list without it.
func CutAudience(queues []byte) (Audience, []byte) {
	for _, a := range [...]Audience{WithoutStream, StreamOnly} {
		rest, found := bytes.CutSuffix(queues, []byte(audienceMarks[a]))
		if found {
			return a, bytes.TrimSuffix(rest, []byte{' '})
		}
	}
	return Everyone, queues
}
