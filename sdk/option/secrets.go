package option

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// minBareSecret is the length from which a secret is recognized anywhere in a text. A shorter one would match other
// words, so it is recognized only between quotes.
const minBareSecret = 6

// Redactor returns a replacer that puts [Redacted] in place of the values of secret options. It is for texts that may
// quote them, such as a plugin's errors.
func (s *Settings) Redactor() *strings.Replacer { return redactorOf(s.table.secrets(s.Written())) }

// secrets returns the values of the secret options in a block or a list of blocks.
func (t *Table) secrets(v *Value) (found []*Value) {
	for _, item := range v.List {
		found = append(found, t.secrets(item)...)
	}
	for _, field := range v.Fields {
		switch o := t.Lookup(field.Key); {
		case o == nil:
		case o.Secret:
			found = append(found, field.Value)
		case o.Table != nil:
			found = append(found, o.Table.secrets(field.Value)...)
		}
	}
	return found
}

// appendScalars appends the texts of the strings and numbers in a value.
func appendScalars(texts []string, v *Value) []string {
	switch v.Kind {
	case String, Int, Float:
		return append(texts, (&Node{Value: v}).String())
	}
	for _, item := range v.List {
		texts = appendScalars(texts, item)
	}
	for _, field := range v.Fields {
		texts = appendScalars(texts, field.Value)
	}
	return texts
}

func redactorOf(secrets []*Value) *strings.Replacer {
	var texts, pairs []string
	for _, v := range secrets {
		texts = appendScalars(texts, v)
	}
	slices.SortFunc(texts, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may begin another
	for _, text := range texts {
		quoted := strconv.Quote(text)
		switch {
		case len(text) >= minBareSecret:
			pairs = append(pairs, text, Redacted, quoted[1:len(quoted)-1], Redacted)
		case text != "":
			pairs = append(pairs, quoted, `"`+Redacted+`"`)
		}
	}
	return strings.NewReplacer(pairs...)
}

// redactErrors removes the node's value from the errors that were reported since the report had known.
func (n *Node) redactErrors(known int) {
	added := n.report.Errors[known:]
	if len(added) == 0 || n.Value == nil {
		return
	}
	redactor := redactorOf([]*Value{n.Value})
	for i := range added {
		added[i].Text = redactor.Replace(added[i].Text)
	}
}
