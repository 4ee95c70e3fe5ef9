package outage

import "errors"

type marked struct{ error }

func (m marked) Unwrap() error { return m.error }

// Mark returns an error with the text and the chain of err, for which Is reports true.
func Mark(err error) error { return marked{err} }

// Is reports whether err says only that a backend could not answer, so that a later attempt may succeed.
func Is(err error) bool { return errors.As(err, new(marked)) }
