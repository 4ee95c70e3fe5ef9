package api

import (
	"errors"
	"fmt"
)

// Error is an error of the API. errors.Is compares such errors by their Code.
type Error struct {
	Status      int    `json:"code"` // as in HTTP
	Code        int    `json:"err_code,omitempty"`
	Description string `json:"description,omitempty"`
}

// Error returns the description.
func (e *Error) Error() string { return e.Description }

// Is reports whether target is an error of the API with the same number.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Code == e.Code
}

// With returns the error with details filled into its description.
func (e *Error) With(details ...any) *Error {
	return &Error{Status: e.Status, Code: e.Code, Description: fmt.Sprintf(e.Description, details...)}
}

// AsError returns the API error that err is or wraps. Otherwise it returns instead, with err as its detail.
func AsError(err error, instead *Error) *Error {
	if known, ok := errors.AsType[*Error](err); ok {
		return known
	}
	return instead.With(err)
}
