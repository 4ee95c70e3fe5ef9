package api

import (
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// Longest names and texts, in bytes.
const (
	maxName        = 255
	maxDescription = 4096
	maxMetadata    = 128 << 10 // keys and values together
)

// ValidName reports whether name is valid for a stream or a durable consumer, apart from its length.
func ValidName(name string) bool {
	return name != "" && !strings.ContainsAny(name, " \t\r\n\f.*>\\/")
}

// HasPathSeparator reports whether name contains a character that divides paths on some system.
func HasPathSeparator(name string) bool { return strings.ContainsAny(name, `\/`) }

// validSubject reports whether name can be subscribed to and has no blanks.
func validSubject(name string) bool {
	return subject.ValidSubscription(name) && !strings.ContainsAny(name, " \t\r\n\f")
}

// validLiteral reports whether name can be published to and has no blanks.
func validLiteral(name string) bool { return validSubject(name) && !subject.HasWildcard(name) }
