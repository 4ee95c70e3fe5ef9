package auth

import (
	"testing"
)

// allNames returns every text of up to n parts.
func allNames(parts []string, n int) []string {
	names := []string{""}
	if n == 0 {
		return names
	}
	for _, rest := range allNames(parts, n-1) {
		for _, part := range parts {
			names = append(names, part+rest)
		}
	}
	return names
}

func TestDifferentNamesGiveDifferentTokens(t *testing.T) {
	t.Parallel()
	parts := []string{"a", "/", "%", "=", "2F", "20", "2A", "40", "+", ".", ".*", " ", "*", ">", "_", "@", "\n", "\xff"}
	names := allNames(parts, 4)
	for function, encode := range map[string]func(string) string{
		"SubjectToken": SubjectToken, "TopicLevel": TopicLevel, "KeyToken": KeyToken,
	} {
		nameOf := make(map[string]string)
		for _, name := range names {
			token := encode(name)
			if other, taken := nameOf[token]; taken && other != name {
				t.Fatalf("%s gives %q for both %q and %q", function, token, name, other)
			}
			nameOf[token] = name
		}
	}
}

func TestTopicLevelIsTheLevelOfTheClientIDPlaceholder(t *testing.T) {
	t.Parallel()
	own := &Permissions{Publish: Subjects{AllowTopics: []string{"a/{{client_id()}}"}}}
	for _, name := range allNames([]string{"AA", ":", "/", "%2F", "#", ".", " ", "*", "é"}, 4) {
		resolved, err := own.ResolveTopics("ann", name)
		if (err == nil) != (CheckTopicLevel(name, false) == nil) {
			t.Fatalf("the login of %q gives the error %v", name, err)
		}
		if err == nil && resolved.Publish.Allow[0] != "a."+TopicLevel(name) {
			t.Fatalf("%q gives %q, and in a permission %q", name, TopicLevel(name), resolved.Publish.Allow)
		}
	}
}
