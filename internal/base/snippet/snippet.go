package snippet

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Syntax is the language of a configuration file.
type Syntax uint8

// The languages.
const (
	NATS Syntax = iota
	TOML
)

// For returns the syntax of the file with that name.
func For(file string) Syntax {
	if strings.EqualFold(filepath.Ext(file), ".toml") {
		return TOML
	}
	return NATS
}

// Setting is a key with its value.
type Setting struct {
	key   string
	value any
}

// Elided stands for a value that the reader fills in. It is written as three dots.
type Elided struct{}

// Set returns a setting with a simple value.
func Set[V string | []string | bool | int | int64 | Elided](key string, value V) Setting {
	return Setting{key, value}
}

// Block returns a setting that holds others.
func Block(key string, settings ...Setting) Setting { return Setting{key, settings} }

// Format returns settings of one block for use in a sentence, between backticks. TOML needs a line for each setting,
// and a log has only one, so there each has its own backticks.
func (s Syntax) Format(settings ...Setting) string {
	if s == TOML && len(settings) > 1 {
		return "`" + s.join(settings, "` `") + "` (one on each line)"
	}
	return "`" + s.join(settings, ", ") + "`"
}

// Place names a top-level block in a sentence.
func (s Syntax) Place(block string) string {
	if s == TOML {
		return "the [" + block + "] table"
	}
	return "the " + block + " block"
}

// BlockList shows how a top-level list of blocks is written.
func (s Syntax) BlockList(key string) string {
	if s == TOML {
		return "begin each with `[[" + s.key(key) + "]]`"
	}
	return "[ { ... } ]"
}

func (s Syntax) join(settings []Setting, separator string) string {
	texts := make([]string, len(settings))
	for i, setting := range settings {
		texts[i] = s.setting(setting)
	}
	return strings.Join(texts, separator)
}

func (s Syntax) setting(setting Setting) string {
	key, value := s.key(setting.key), s.value(setting.value)
	_, isBlock := setting.value.([]Setting)
	switch {
	case s == TOML:
		return key + " = " + value
	case isBlock:
		return key + " " + value
	}
	return key + ": " + value
}

func (s Syntax) value(value any) string {
	switch v := value.(type) {
	case Elided:
		return "..."
	case string:
		return s.text(v)
	case []string:
		texts := make([]string, len(v))
		for i, text := range v {
			texts[i] = s.text(text)
		}
		return "[" + strings.Join(texts, ", ") + "]"
	case []Setting:
		return "{ " + s.join(v, ", ") + " }"
	}
	return fmt.Sprint(value)
}

var (
	natsWord      = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)
	natsKeywords  = []string{"true", "false", "on", "off", "yes", "no", "null", "include"}
	tomlKey       = regexp.MustCompile(`^[\w-]+$`)
	tomlReference = regexp.MustCompile(`^\$+[A-Za-z_][\w-]*$`)
)

func (s Syntax) key(key string) string {
	switch {
	case s == NATS:
		return s.text(key)
	case tomlKey.MatchString(key):
		return key
	}
	return s.quote(key)
}

func (s Syntax) text(text string) string {
	switch {
	case s == NATS && natsWord.MatchString(text) && !slices.Contains(natsKeywords, strings.ToLower(text)):
		return text
	case s == TOML && tomlReference.MatchString(text):
		return s.quote("$" + text)
	}
	return s.quote(text)
}

// quote also escapes backticks, which would end the snippet.
func (s Syntax) quote(text string) string {
	escape := `\x%02x`
	if s == TOML {
		escape = `\u%04x`
	}
	var b strings.Builder
	for _, c := range []byte(text) {
		switch {
		case c == '"' || c == '\\':
			b.Write([]byte{'\\', c})
		case c < ' ' || c == 0x7f || c == '`':
			fmt.Fprintf(&b, escape, c)
		default:
			b.WriteByte(c)
		}
	}
	return `"` + b.String() + `"`
}
