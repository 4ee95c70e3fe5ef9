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

// TopicLevel turns any name into the subject token that MQTT clients see as one level with that name. It is what
// {{client_id()}} stands for in a topic filter: "AA:BB" stays, and "v1.2" becomes "v1//2". Different names give
// different tokens.
//
// A name that cannot be one level gives the level of its [SubjectToken] followed by ".*", so "site/1" is seen as
// "site%2F1.*". [CheckTopicLevel] refuses that ending, so no other name has that level.
func TopicLevel(name string) string {
	if CheckTopicLevel(name, false) != nil {
		return levelToken(SubjectToken(name) + ".*")
	}
	return levelToken(name)
}

// KeyToken turns any name into one token of a key that the stock clients accept for a key-value bucket. Different names
// give different tokens.
//
// ASCII letters, digits, '-' and '_' stay, and every other byte becomes '=' and two hexadecimal digits: "AA:BB" becomes
// "AA=3ABB". A leading '_' is encoded too, since the clients reserve "_kv". The empty name becomes "=".
func KeyToken(name string) string { return keyEscapes.Replace(SubjectToken(name)) }

var keyEscapes = strings.NewReplacer("%", "=", "@", "=40")
