package httpapi

import (
	"cmp"
	"net/http"
	"strconv"
	"time"
)

// lastEventIDParameter is how polyfills of EventSource resume, since the header would need a preflight request.
const lastEventIDParameter = "lastEventId"

// anchor says what a position refers to.
type anchor uint8

const (
	atSequence anchor = iota
	atOldest          // whichever message is the oldest when the first is read
	atEnd             // the end of the stream when the consumer is created
)

// position is where a reader is in a stream.
type position struct {
	anchor anchor
	// after is the sequence of the latest complete message, or of the one before the reader's start.
	after uint64
	// reachedAt is a time at which the stream had stored all messages up to after. So a stream that has stored one of
	// those sequences later is another one. It is zero if no such time is known.
	reachedAt time.Time
	// scanned is a sequence up to which the consumer has reported that nothing is left for the reader.
	scanned uint64
	// pending is how many messages the consumer had left when it last said so.
	pending uint64
}

// positionEvent is the data of the event that tells a reader where "now" is.
type positionEvent struct {
	After uint64 `json:"after"`
}

// gapEvent says that the stream lacks the messages between two sequences. If Next is not above After, the stream has
// been created anew.
type gapEvent struct {
	After uint64 `json:"after"`
	Next  uint64 `json:"next"`
}

// lastEventID returns the ID with which the caller resumes, or "".
func (c *call) lastEventID() string {
	return cmp.Or(c.r.Header.Get("Last-Event-ID"), c.query.Get(lastEventIDParameter))
}

// parsePosition takes an event's ID and the parameter after. The ID wins, because a browser resumes with the same URL.
func parsePosition(lastEventID, after string) (position, error) {
	text := cmp.Or(lastEventID, after)
	switch {
	case text == "":
		return position{anchor: atOldest}, nil
	case lastEventID == "" && after == "now":
		return position{anchor: atEnd}, nil
	}
	sequence, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return position{}, failure(http.StatusBadRequest,
			`Last-Event-ID and lastEventId take a sequence, and after takes a sequence or "now"; got %.100q`, text)
	}
	return position{after: sequence}, nil
}

// skipsTo reports whether going on at a sequence passes others that the reader knows nothing about.
func (p *position) skipsTo(next uint64) bool {
	return p.anchor == atSequence && next > max(p.after, p.scanned)+1
}
