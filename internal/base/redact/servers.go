package redact

import "strings"

// Servers returns a comma-separated list of URLs without their users, passwords and tokens, and with their queries
// hidden.
func Servers(list string) string { return MarkedServers(list, "") }

// MarkedServers is [Servers] with a mark in the place of the credentials.
func MarkedServers(list, mark string) string {
	urls := strings.Split(list, ",")
	for i, text := range urls {
		shown := URL(strings.TrimSpace(text))
		scheme, rest := splitScheme(shown)
		switch at := strings.LastIndexByte(rest, '@'); {
		case at < 0:
			urls[i] = shown
		case mark == "":
			urls[i] = scheme + rest[at+1:]
		default:
			urls[i] = scheme + mark + rest[at:]
		}
	}
	return strings.Join(urls, ",")
}
