package filetext

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// minBare is the length from which a file's text is recognized anywhere in a message. A shorter one would match
	// words and line numbers, so it is recognized only where a message puts a value.
	minBare = 6
	// minPart is the length from which a part of a file's text is recognized without the rest.
	minPart = 12
)

// Files holds, by path, the texts that the ${file:PATH} references of a configuration have yielded. Any of them may be
// a secret, whichever option it stands in.
type Files map[string]string

// Of returns the files of a configuration, given its top-level settings, which may be nil.
func Of(root *option.Settings) Files {
	if root == nil {
		return nil
	}
	return root.Written().FileTexts
}

// Text returns a message with the reference to each file in place of its text.
func (f Files) Text(message string) string {
	if len(f) == 0 {
		return message
	}
	longestFirst := func(a, b string) int { return cmp.Or(len(f[b])-len(f[a]), strings.Compare(a, b)) }
	for _, path := range slices.SortedFunc(maps.Keys(f), longestFirst) { // one text may contain another
		message = withoutText(message, f[path], referenceStart+path+"}")
	}
	return message
}

// Lines applies [Files.Text] to each line, in place, and returns the lines.
func (f Files) Lines(lines []string) []string {
	for i, line := range lines {
		lines[i] = f.Text(line)
	}
	return lines
}

// Report applies [Files.Text] to each error and warning, in place.
func (f Files) Report(r *option.Report) {
	for _, complaints := range [][]option.Complaint{r.Errors, r.Warnings} {
		for i := range complaints {
			complaints[i].Text = f.Text(complaints[i].Text)
		}
	}
}

// Err applies [Files.Text] to an error, which may be nil, and to the report that it wraps.
func (f Files) Err(err error) error {
	if err == nil || len(f) == 0 {
		return err
	}
	if invalid, ok := errors.AsType[*option.InvalidError](err); ok {
		f.Report(invalid.Report)
	}
	whole := err.Error()
	return redact.Replace(err, strings.NewReplacer(whole, f.Text(whole)))
}

const referenceStart = "${file:"

func withoutText(message, text, reference string) string {
	result := message
	for _, form := range spellings(text) {
		result = replaceValue(result, form, reference)
	}
	// Parsers quote the part that they stumble on. Beside the whole text, even a short quotation is no coincidence.
	shortest := minPart
	if result != message {
		shortest = minBare
	}
	lower := strings.ToLower(text)
	fields := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune("\r\n,:@", r) })
	for _, quoted := range quotations(result) {
		part, _ := strconv.Unquote(quoted) // quotations has checked it
		isLongPart := len(part) >= shortest && strings.Contains(lower, strings.ToLower(part))
		if isLongPart || slices.Contains(fields, part) {
			result = strings.ReplaceAll(result, quoted, `"`+reference+`"`)
		}
	}
	for _, part := range fields {
		if len(part) >= minPart {
			result = replaceValue(result, part, reference)
		}
	}
	return result
}

// spellings returns the forms in which a message may show a text.
func spellings(text string) []string {
	forms := []string{strings.ReplaceAll(url.QueryEscape(text), "+", "%20")}
	for _, form := range []string{text, strings.ToLower(text), strings.ToUpper(text), filepath.Clean(text)} {
		quoted := strconv.Quote(form)
		forms = append(forms, form, quoted[1:len(quoted)-1])
	}
	return forms
}

// quotations returns the strings in double quotes that a message has, with their quotes.
func quotations(message string) (found []string) {
	for i := 0; i < len(message); i++ {
		if message[i] != '"' {
			continue
		}
		if quoted, err := strconv.QuotedPrefix(message[i:]); err == nil {
			found = append(found, quoted)
			i += len(quoted) - 1
		}
	}
	return found
}

// replaceValue replaces a value in a message, except inside the references that are there already.
func replaceValue(message, value, reference string) string {
	if value == "" || !strings.Contains(message, value) {
		return message
	}
	var b strings.Builder
	for i := 0; i < len(message); {
		rest, found := strings.CutPrefix(message[i:], value)
		if found && (len(value) >= minBare || enclosesValue(message[:i], rest)) {
			b.WriteString(reference)
			i += len(value)
			continue
		}
		length := 1
		if strings.HasPrefix(message[i:], referenceStart) {
			length = max(1, strings.IndexByte(message[i:], '}'))
		}
		b.WriteString(message[i : i+length])
		i += length
	}
	return b.String()
}

// enclosesValue reports whether what stands between two parts of a message is a whole word.
func enclosesValue(before, after string) bool {
	opens := before != "" && strings.Contains(`"'([= `, before[len(before)-1:])
	closes := after == "" || strings.Contains("\"')]:, \n", after[:1])
	return opens && closes
}
