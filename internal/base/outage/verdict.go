package outage

import "errors"

type invalidVerdict struct{ error }

func (i invalidVerdict) Unwrap() error { return i.error }

// InvalidVerdict returns an error with the text and the chain of err, for an answer that has arrived but is malformed
// or not permitted. That is no outage, so a live connection does not keep its rights.
func InvalidVerdict(err error) error { return invalidVerdict{err} }

// IsInvalidVerdict reports whether err comes from [InvalidVerdict].
func IsInvalidVerdict(err error) bool { return errors.As(err, new(invalidVerdict)) }
