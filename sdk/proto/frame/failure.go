package frame

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/storage"
)

// known are the errors that the contracts name. The number of one is its place here, from 1, so that new ones go to the end.
var known = []error{
	errors.ErrUnsupported, context.Canceled, context.DeadlineExceeded,
	host.ErrNotGranted, host.ErrClosed, host.ErrNoAccount,
	auth.ErrUnknownAccount, auth.ErrAccountExpired,
	storage.ErrBusy, storage.ErrStopped, storage.ErrFenced, storage.ErrLocked, storage.ErrClosed, storage.ErrNoLog, storage.ErrFull,
	storage.ErrLogExists, storage.ErrSequence, storage.ErrRevision, storage.ErrTooLarge, storage.ErrMalformed,
}

// told is an error as it crosses the border.
type told struct {
	text     string
	kinds    []uint64 // numbers of known errors
	document *auth.DocumentError
	refused  *storage.RefusedError
	damage   *storage.DamageError
}

func toldOf(err error) *told {
	t := &told{text: err.Error()}
	for i, k := range known {
		if errors.Is(err, k) {
			t.kinds = append(t.kinds, uint64(i)+1)
		}
	}
	errors.As(err, &t.document)
	errors.As(err, &t.refused)
	errors.As(err, &t.damage)
	return t
}

// Error is the text of the original.
func (t *told) Error() string { return t.text }

// Unwrap returns what the original is besides its text.
func (t *told) Unwrap() []error {
	var all []error
	if t.document != nil {
		all = append(all, t.document)
	}
	if t.refused != nil {
		all = append(all, t.refused)
	}
	if t.damage != nil {
		all = append(all, t.damage)
	}
	for _, k := range t.kinds {
		if k > 0 && k <= uint64(len(known)) {
			all = append(all, known[k-1])
		}
	}
	return all
}

// failure is an error, nil when it is not there.
func failure(r *row, number uint16, v *error) {
	if *v != nil || uint32(number) >= r.first {
		moveFailure(r, number, v)
	}
}

func moveFailure(r *row, number uint16, v *error) {
	if !r.reading {
		if *v != nil {
			t := toldOf(*v)
			optional(r, number, &t, toldFields)
		}
		return
	}
	*v = nil
	var t *told
	optional(r, number, &t, toldFields)
	if t != nil {
		*v = t
	}
}

func toldFields(r *row, t *told) {
	r.text(1, &t.text)
	numbers(r, 2, &t.kinds)
	optional(r, 3, &t.document, documentError)
	optional(r, 4, &t.refused, refusedError)
	optional(r, 5, &t.damage, func(r *row, d *storage.DamageError) { damage(r, &d.Damage) })
}

// What is inside of an error is found beside it as well: there its text is enough.

func documentError(r *row, d *auth.DocumentError) {
	r.text(1, &d.Account)
	r.flag(2, &d.Invalid)
	reason(r, 3, &d.Err)
}

func refusedError(r *row, e *storage.RefusedError) {
	integer(r, 1, &e.Number)
	operationOf(r, 2, &e.Op)
	integer(r, 3, &e.Kind)
	logID(r, 4, &e.Log)
	reason(r, 5, &e.Err)
}

// operationOf is the index of an operation plus 1, so that 0 is the batch as a whole.
func operationOf(r *row, number uint16, v *int) {
	written := *v + 1
	integer(r, number, &written)
	*v = written - 1
}

func reason(r *row, number uint16, v *error) {
	var said string
	var kinds []uint64
	if !r.reading && *v != nil {
		said = (*v).Error()
		kinds = toldOf(*v).kinds
	}
	r.text(number, &said)
	numbers(r, number+1, &kinds)
	if r.reading {
		*v = &told{text: said, kinds: slices.Clone(kinds)}
	}
}
