package s3

import "regexp"

var (
	quotedPart = regexp.MustCompile(`"([^"]*)"|'([^']*)'`)
	word       = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
)

// splitWords splits text at spaces outside quotes, and removes the quotes. A backslash is an ordinary character, as in
// a Windows path, and so is a quote that is not closed.
func splitWords(text string) []string {
	words := word.FindAllString(text, -1)
	for i := range words {
		words[i] = quotedPart.ReplaceAllString(words[i], "$1$2")
	}
	return words
}

// unquote removes the quotes around a whole value.
func unquote(value string) string {
	if value != "" && quotedPart.FindString(value) == value {
		return value[1 : len(value)-1]
	}
	return value
}
