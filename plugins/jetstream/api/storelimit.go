package api

import (
	"errors"
	"slices"
	"strings"
)

// StoreLimit is a limit that refuses a message with [ErrStreamStoreFailed]. Failures and rejections have that number
// too, so the value is the start of the description.
type StoreLimit string

// The limits.
const (
	LimitMessages      StoreLimit = "maximum messages exceeded"
	LimitBytes         StoreLimit = "maximum bytes exceeded"
	LimitPerSubject    StoreLimit = "maximum messages per subject exceeded"
	LimitMessageSize   StoreLimit = "message too large"
	LimitMappedSubject StoreLimit = "the mapped subject is longer than"
	LimitStoreSpace    StoreLimit = "no space left for the store"
	LimitStoreRecord   StoreLimit = "exceeds the store's limit"
)

// Exceeds reports whether err is, or wraps, the refusal of a message at one of the limits.
func Exceeds(err error, limits ...StoreLimit) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Is(ErrStreamStoreFailed) && slices.ContainsFunc(limits, func(limit StoreLimit) bool {
		return strings.HasPrefix(e.Description, string(limit))
	})
}
