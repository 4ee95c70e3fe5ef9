package api

import "github.com/trellismq/trellis/internal/base/rejection"

// IsRejection reports whether the description of an error or a status says that a transform has rejected a message.
func IsRejection(description string) bool { return rejection.IsText(description) }

// QuotesRejection reports whether a longer text, such as that of a permissions violation, has such a description.
func QuotesRejection(text string) bool { return rejection.IsQuotedIn(text) }
