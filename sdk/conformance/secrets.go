package conformance

import (
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// minSecret is the minimum length of a secret that is searched for. A shorter one could match unrelated text.
const minSecret = 8

// Secrets returns the values in v that the table marks as secret and that are long enough to search for in a driver's
// output.
func Secrets(table *option.Table, v *option.Value) []string {
	var found []string
	for _, field := range v.Fields {
		o := table.Lookup(field.Key)
		if o == nil {
			continue
		}
		if o.Secret && Searchable(field.Value.Text) {
			found = append(found, field.Value.Text)
		}
		if o.Table == nil {
			continue
		}
		for _, block := range append(field.Value.List, field.Value) {
			found = append(found, Secrets(o.Table, block)...)
		}
	}
	return found
}

// Searchable reports whether a secret is long enough to search for.
func Searchable(secret string) bool { return len(secret) >= minSecret }

// Leaks returns the texts that contain a secret, with the secret redacted.
func Leaks(secrets []string, texts ...string) []string {
	var leaks []string
	for _, secret := range secrets {
		for _, text := range texts {
			if strings.Contains(text, secret) {
				leaks = append(leaks, strings.ReplaceAll(text, secret, option.Redacted))
			}
		}
	}
	return leaks
}
