package sso

import (
	"os"
	"strings"
	"testing"
)

// Example returns the first configuration below a heading of docs/guides/auth/single-sign-on.md, after replacing
// pairs of old and new text. The test's package must be directly below test/.
func Example(tb testing.TB, heading string, replacements ...string) string {
	tb.Helper()
	page, err := os.ReadFile("../../../docs/guides/auth/single-sign-on.md")
	check(tb, err)
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	_, block, _ := strings.Cut(section, "```nats\n")
	config, _, found := strings.Cut(block, "```")
	if !found {
		tb.Fatalf("no example below the heading %q", heading)
	}
	for i := 0; i < len(replacements); i += 2 {
		if !strings.Contains(config, replacements[i]) {
			tb.Fatalf("the example %q does not contain %q", heading, replacements[i])
		}
	}
	return strings.NewReplacer(replacements...).Replace(config)
}
