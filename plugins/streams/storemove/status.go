package storemove

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// State is the state of a move that move_from asks for.
type State string

// The states.
const (
	NoSource State = "no_source" // this server does not have the source, and knows of no data in it
	Waiting  State = "waiting"   // for other servers, as during a rollout, or for another move
	Moving   State = "moving"
	Failed   State = "failed" // the last attempt was refused or incomplete
	Held     State = "held"   // all that can move has moved, but the source is still needed
	Done     State = "done"   // every server has confirmed that the source can be removed
)

// Status is the progress of a move that move_from asks for.
type Status struct {
	Selection
	State  State  `json:"state"`
	Detail string `json:"detail,omitempty"`
}

// Summary describes the status, in words that follow the name of the source.
func (s Status) Summary() string {
	var text string
	switch s.State {
	case NoSource:
		text = "has nothing on this server to move to store %q"
	case Waiting:
		text = "waits to move to store %q"
	case Failed:
		text = "cannot move to store %q now, and will try again"
	case Held:
		text = "is still in use after its move to store %q"
	case Done:
		text = "has moved to store %q, and can be removed from the configuration"
		if s.From == store.Implicit {
			text = "has moved to store %q, and is empty; keep store_dir"
		}
	default:
		text = "is moving to store %q"
	}
	text = fmt.Sprintf(text, s.To)
	if s.Detail == "" {
		return text
	}
	return text + ": " + s.Detail
}

func (s Status) String() string { return fmt.Sprintf("Store %q %s", s.From, s.Summary()) }

func (p Progress) String() string {
	return fmt.Sprintf("%s: %d of %d items, %s of %s",
		p.Server, p.Moved, p.Items, bytesize.Format(p.Copied), bytesize.Format(p.OfSize))
}

func (s Selection) status(state State, details ...string) Status {
	return Status{Selection: s, State: state, Detail: strings.Join(details, "; ")}
}

// statusAfter returns the status at the end of an attempt.
func (s Selection) statusAfter(r Result) Status {
	switch {
	case len(r.Failures) > 0:
		return s.status(Failed, r.Failures...)
	case r.Incomplete: // clients keep creating streams in the source
		return s.status(Moving, r.Holders...)
	case len(r.Holders) > 0:
		return s.status(Held, slices.Concat(r.Holders, r.Staying, r.Notes)...)
	}
	return s.status(Done, r.Notes...)
}
