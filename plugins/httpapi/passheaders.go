package httpapi

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

var (
	passHeaders = option.TextOrList("pass_headers").Check(checkHeaderPatterns).
			Doc("HTTP headers that become headers of the message; a final * matches any rest, as in ce-*.")
	idempotencyHeader = option.TextOrList("idempotency_header").Check(checkHeaderNames).
				Doc("Headers that give a stored message its ID, before Idempotency-Key; the first one present counts.")
)

// privateHeaders never reach a message: they hold credentials, or net/http keeps them to itself.
var privateHeaders = []string{"Authorization", "Proxy-Authorization", "Cookie", "Host", "Transfer-Encoding", "Trailer"}

func checkHeaderPatterns(n *option.Node, patterns []string) {
	for _, pattern := range patterns {
		prefix := strings.TrimSuffix(pattern, "*")
		private := slices.IndexFunc(privateHeaders, func(name string) bool { return spell(pattern, name) != "" })
		switch {
		case private >= 0:
			n.Errorf("%s: %q matches %s, which cannot be passed on", n.Key, pattern, privateHeaders[private])
		case !isToken(prefix) || strings.Contains(prefix, "*"):
			n.Errorf("%s: %q is no header name, with or without a final *", n.Key, pattern)
		}
	}
}

func checkHeaderNames(n *option.Node, names []string) {
	if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, "*") }) {
		n.Errorf("%s takes no wildcard", n.Key)
		return
	}
	checkHeaderPatterns(n, names)
}

// spell returns a header's name as a pattern spells it, or "" if that does not match. The part that a wildcard stands
// for is in lower case, unless the pattern has a capital.
func spell(pattern, name string) string {
	prefix, open := strings.CutSuffix(pattern, "*")
	if len(name) < len(prefix) || !strings.EqualFold(name[:len(prefix)], prefix) {
		return ""
	}
	rest := name[len(prefix):]
	switch {
	case !open && rest != "":
		return ""
	case prefix == strings.ToLower(prefix):
		return prefix + strings.ToLower(rest)
	}
	return prefix + rest
}

// passedName returns the name in a message of a header that pass_headers lists, or "". A whole name in the list
// precedes the patterns.
func (s *settings) passedName(name string) (passed string) {
	for _, pattern := range s.passHeaders {
		if strings.EqualFold(pattern, name) {
			return pattern
		}
		if passed == "" {
			passed = spell(pattern, name)
		}
	}
	if spelling := spellings[passed]; spelling != "" {
		return spelling
	}
	return passed
}
