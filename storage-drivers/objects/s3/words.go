package s3

import (
	"regexp"
	"runtime"
)

// wordSyntax is a way to quote the words of a command line.
type wordSyntax struct {
	quoted *regexp.Regexp // a quoted or escaped part of a word
	word   *regexp.Regexp
	escape *regexp.Regexp // within double quotes; its group is the escaped character
}

func newWordSyntax(quoted, escape string) wordSyntax {
	return wordSyntax{
		quoted: regexp.MustCompile(`(?s)` + quoted),
		word:   regexp.MustCompile(`(?s)(?:` + quoted + `|\S)+`),
		escape: regexp.MustCompile(escape),
	}
}

var (
	unixWords = newWordSyntax(`"(?:\\.|[^"\\])*"|'[^']*'|\\.`, `\\(["\\])`)
	// windowsWords has a backslash as an ordinary character, except before a double quote.
	windowsWords = newWordSyntax(`"(?:\\"|[^"])*"|'[^']*'|\\"`, `\\(")`)
	quotedValue  = regexp.MustCompile(`^(?:"[^"]*"|'[^']*')$`)
)

// splitWords splits text as this system's shell does, without expanding anything.
func splitWords(text string) []string {
	if runtime.GOOS == "windows" {
		return windowsWords.split(text)
	}
	return unixWords.split(text)
}

// split splits text at white space outside quotes, and removes the quoting. A quote that is not closed is an ordinary
// character.
func (s wordSyntax) split(text string) []string {
	words := s.word.FindAllString(text, -1)
	for i := range words {
		words[i] = s.quoted.ReplaceAllStringFunc(words[i], s.literal)
	}
	return words
}

// literal returns the text that a quoted or escaped part stands for.
func (s wordSyntax) literal(part string) string {
	switch part[0] {
	case '\\':
		return part[1:]
	case '"':
		return s.escape.ReplaceAllString(part[1:len(part)-1], "$1")
	}
	return part[1 : len(part)-1]
}

// unquote removes the quotes around a whole value.
func unquote(value string) string {
	if quotedValue.MatchString(value) {
		return value[1 : len(value)-1]
	}
	return value
}
