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

// advised adds the advice to an error. A replica may still get its messages from another one, so its wait may pass.
func (s *Stream) advised(err error) error {
	condition := diagnosis.Of(err)
	if s.replica == nil || condition.Loss == "" {
		return advisedError{s.name, err}
	}
	condition.MayPass = true
	return advisedError{s.name, reclassified{err, &condition}}
}

// reclassified is an error that stands for another condition than its cause does.
type reclassified struct {
	error
	condition *diagnosis.Condition
}

func (e reclassified) Unwrap() []error { return []error{e.condition, e.error} }
