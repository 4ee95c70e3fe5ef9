package host

import (
	"slices"
	"strings"
)

// userPatterns selects the user names that a driver is called for. In a pattern, * matches any characters. An empty
// list matches all users.
type userPatterns []string

func (c userPatterns) has(user string) bool {
	return len(c) == 0 || slices.ContainsFunc(c, func(pattern string) bool { return matchGlob(pattern, user) })
}

// matchGlob matches a name against a pattern. It takes the first occurrence of each middle part, so no user name can
// make it backtrack.
func matchGlob(pattern, name string) bool {
	parts := strings.Split(pattern, "*")
	last := len(parts) - 1
	if last == 0 {
		return pattern == name
	}
	name, found := strings.CutPrefix(name, parts[0])
	for _, part := range parts[1:last] {
		if found {
			_, name, found = strings.Cut(name, part)
		}
	}
	return found && strings.HasSuffix(name, parts[last])
}
