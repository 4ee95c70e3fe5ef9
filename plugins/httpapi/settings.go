package httpapi

import (
	"slices"

	"github.com/trellismq/trellis/sdk/option"
)

// settings are the options that requests read. They are immutable.
type settings struct {
	origins            []string // as browsers write them
	cookies            cookieNames
	passHeaders        []string
	idempotencyHeaders []string // in the order of precedence
}

func settingsOf(block *option.Settings) *settings {
	s := &settings{
		cookies: cookieNamesOf(block), passHeaders: passHeaders.Get(block),
		idempotencyHeaders: slices.Concat(idempotencyHeader.Get(block), []string{idempotencyKey}),
	}
	for _, origin := range allowedOrigins.Get(block) {
		s.origins = append(s.origins, normalOrigin(origin))
	}
	return s
}
