package exchange

import (
	"errors"
	"fmt"
)

// Errors of imports.
var (
	ErrNotAuthorized  = errors.New("import not authorized")
	ErrExists         = errors.New("stream import already exists")
	ErrPrefix         = errors.New("stream import prefix can not contain wildcard tokens")
	ErrCycle          = errors.New("import forms a cycle")
	ErrCycleDepth     = errors.New("search cycle depth exhausted")
	ErrMissingAccount = errors.New("account not defined")
)

// ExportError is the reason why an export is refused.
type ExportError struct {
	Account string
	Export  *Export
	Latency bool // the error is in the export's latency settings
	Err     error
}

func (e *ExportError) Error() string {
	if e.Latency {
		return fmt.Sprintf("Error adding service latency sampling for %q on subject %q: %v",
			e.Export.Subject, e.Export.Latency.Subject, e.Err)
	}
	return fmt.Sprintf("Error adding %s export %q: %v", e.Export.Kind, e.Export.Subject, e.Err)
}

func (e *ExportError) Unwrap() error { return e.Err }

// ImportError is the reason why an import is refused.
type ImportError struct {
	Account string // the importer
	Import  *Import
	Err     error
}

func (e *ImportError) Error() string {
	if errors.Is(e.Err, ErrMissingAccount) {
		return fmt.Sprintf("%q %v for %s import", e.Import.Account, e.Err, e.Import.Kind)
	}
	if errors.Is(e.Err, ErrNotAuthorized) {
		return fmt.Sprintf("Error adding %s import %q: %s %v", e.Import.Kind, e.Import.Subject, e.Import.Kind, e.Err)
	}
	return fmt.Sprintf("Error adding %s import %q: %v", e.Import.Kind, e.Import.Subject, e.Err)
}

func (e *ImportError) Unwrap() error { return e.Err }

// DuplicateError means that two services of one account are imported to the same subject.
type DuplicateError struct {
	Local string
	First *Import
}

func (e *DuplicateError) Error() string {
	return fmt.Sprintf("Duplicate service import subject %q, previously used in import for account %q, subject %q",
		e.Local, e.First.Account, e.First.Subject)
}

// TransformError means that the local subject of an import is incompatible with the imported one.
type TransformError struct {
	Kind     Kind
	From, To string
	Err      error
}

func (e *TransformError) Error() string {
	return fmt.Sprintf("failed to create mapping transform for %s import subject from %q to %q: %v",
		e.Kind, e.From, e.To, e.Err)
}

func (e *TransformError) Unwrap() error { return e.Err }
