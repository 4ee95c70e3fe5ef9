package engine

import "github.com/trellismq/trellis/internal/base/diagnosis"

// advisedError is an error about a stream, with the advice of `trellis doctor` in its text.
type advisedError struct {
	name  Name
	cause error
}

func (e advisedError) Error() string {
	return diagnosis.Explain(diagnosis.Name(e.name.Kind, e.name.Account, e.name.Stream), e.cause)
}

func (e advisedError) Unwrap() error { return e.cause }

func (s *Stream) advised(err error) error { return advisedError{s.name, err} }
