package httpapi

import "github.com/trellismq/trellis/sdk/option"

// settings are the options that requests read. They are immutable.
type settings struct {
	origins []string // as browsers write them
	cookies cookieNames
}

func settingsOf(block *option.Settings) *settings {
	s := &settings{cookies: cookieNamesOf(block)}
	for _, origin := range allowedOrigins.Get(block) {
		s.origins = append(s.origins, normalOrigin(origin))
	}
	return s
}
