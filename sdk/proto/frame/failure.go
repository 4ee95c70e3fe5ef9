package frame

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// sentinels are the errors that the contracts define. An error's wire code is its index plus 1, so add new ones at the
// end.
var sentinels = []error{
	errors.ErrUnsupported, context.Canceled, context.DeadlineExceeded,
	host.ErrNotGranted, host.ErrClosed, host.ErrNoAccount,
	auth.ErrUnknownAccount, auth.ErrAccountExpired,
	storage.ErrBusy, storage.ErrStopped, storage.ErrFenced, storage.ErrLocked, storage.ErrClosed,
	storage.ErrNoLog, storage.ErrFull,
	storage.ErrLogExists, storage.ErrSequence, storage.ErrRevision, storage.ErrTooLarge, storage.ErrMalformed,
	host.ErrNotReady, host.ErrLimit,
	storage.ErrNoStore, storage.ErrRemote, readonly.ErrRequested, claim.ErrOwned,
	claim.ErrServing, claim.ErrTemporary, claim.ErrLeaving,
}

// wireError is an error in the form in which it is encoded.
type wireError struct {
	text     string
	kinds    []uint64 // wire codes of the sentinels that it wraps
	document *auth.DocumentError
	refused  *storage.RefusedError
	damage   *storage.DamageError
}

func toWireError(err error) *wireError {
	t := &wireError{text: err.Error()}
	for i, k := range sentinels {
		if errors.Is(err, k) {
			t.kinds = append(t.kinds, uint64(i)+1)
		}
	}
	errors.As(err, &t.document)
	errors.As(err, &t.refused)
	errors.As(err, &t.damage)
	return t
}

// Error returns the original error's text.
func (t *wireError) Error() string { return t.text }

// Unwrap returns the typed errors and sentinels that the original wrapped.
func (t *wireError) Unwrap() []error {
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
		if k > 0 && k <= uint64(len(sentinels)) {
			all = append(all, sentinels[k-1])
		}
	}
	return all
}

// failure encodes or decodes an error. An absent field is nil.
func failure(r *fieldCodec, number uint16, v *error) {
	if *v != nil || uint32(number) >= r.first {
		moveFailure(r, number, v)
	}
}

func moveFailure(r *fieldCodec, number uint16, v *error) {
	if !r.reading {
		if *v != nil {
			t := toWireError(*v)
			optional(r, number, &t, wireErrorFields)
		}
		return
	}
	*v = nil
	var t *wireError
	optional(r, number, &t, wireErrorFields)
	if t != nil {
		*v = t
	}
}

func wireErrorFields(r *fieldCodec, t *wireError) {
	r.text(1, &t.text)
	numbers(r, 2, &t.kinds)
	optional(r, 3, &t.document, documentError)
	optional(r, 4, &t.refused, refusedError)
	optional(r, 5, &t.damage, func(r *fieldCodec, d *storage.DamageError) { damage(r, &d.Damage) })
}

// The typed errors encode their cause only as text and sentinels. A typed error inside the cause is also in the
// enclosing wireError.

func documentError(r *fieldCodec, d *auth.DocumentError) {
	r.text(1, &d.Account)
	r.flag(2, &d.Invalid)
	reason(r, 3, &d.Err)
}

func refusedError(r *fieldCodec, e *storage.RefusedError) {
	integer(r, 1, &e.Number)
	operationOf(r, 2, &e.Op)
	integer(r, 3, &e.Kind)
	logID(r, 4, &e.Log)
	reason(r, 5, &e.Err)
}

// operationOf encodes or decodes an operation's index plus 1, so that 0 means the whole batch.
func operationOf(r *fieldCodec, number uint16, v *int) {
	written := *v + 1
	integer(r, number, &written)
	*v = written - 1
}

func reason(r *fieldCodec, number uint16, v *error) {
	var text string
	var kinds []uint64
	if !r.reading && *v != nil {
		text = (*v).Error()
		kinds = toWireError(*v).kinds
	}
	r.text(number, &text)
	numbers(r, number+1, &kinds)
	if r.reading {
		*v = &wireError{text: text, kinds: slices.Clone(kinds)}
	}
}
