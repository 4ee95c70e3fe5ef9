package auth

import (
	"fmt"
	"strings"
)

// SubjectToken turns any name into one subject token without wildcards. Different names give different tokens, so a
// permission such as "users." + SubjectToken(name) + ".>" covers no other user's subjects.
//
// ASCII letters, digits, '-', '@' and '_' stay, and every other byte is percent-encoded: "ann.lee" becomes "ann%2Elee".
// A leading '_' is encoded too, so that no name gives a reserved prefix such as _INBOX. The empty name becomes "%".
func SubjectToken(name string) string {
	if name == "" {
		return "%"
	}
	var b strings.Builder
	for i := range len(name) {
		switch c := name[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '@', c == '_' && i > 0:
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}
