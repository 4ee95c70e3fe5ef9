package configured

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// Weakness is a setting that protects less than it seems to.
type Weakness struct {
	Pos     option.Position
	Name    string // of the option or the user
	Summary string // follows the name
	Advice  string // in sentences
	// IsRefused is set if the server would have less protection than the configuration asks for.
	IsRefused bool
}

// String returns the warning for a log.
func (w Weakness) String() string {
	return fmt.Sprintf("%s: %s %s. %s", w.Pos, w.Name, w.Summary, w.Advice)
}

// Condition returns the warning for doctor. It does not fail that command, for which a rollout may wait.
func (w Weakness) Condition() diagnosis.Condition {
	summary := fmt.Sprintf("%s (%s)", w.Summary, w.Pos)
	return diagnosis.Condition{State: diagnosis.Serving, Summary: summary, Advice: w.Advice}
}

// Weaknesses returns those with which a server runs. They quote no secret.
func Weaknesses(o *config.Options) []Weakness {
	return slices.DeleteFunc(allWeaknesses(o), func(w Weakness) bool { return w.IsRefused })
}

// CheckProtections returns an *option.InvalidError if a server would have less protection than its configuration asks
// for. Each complaint has the edit that mends it.
func CheckProtections(o *config.Options) error {
	report := option.Report{Errors: o.Unprotected()}
	for _, w := range allWeaknesses(o) {
		if w.IsRefused {
			report.Errorf(w.Pos, "%s %s. %s", w.Name, w.Summary, w.Advice)
		}
	}
	return report.Err()
}

func allWeaknesses(o *config.Options) []Weakness {
	return slices.Concat(unexpandedSecrets(o), usersWithoutCredentials(o), ignoredPermissions(o), strandedDefaults(o),
		replacedDefaults(o), exposedPorts(o), ignoredListenerLogins(o), misplacedProtections(o), insecureTLS(o),
		topicsAsSubjects(o))
}

// The ways to write a text that looks like a reference.
const (
	escapedBraces = `with "$${" in place of "${"`
	escapedDollar = `in double quotes, with \x24 in place of $`
)

func unexpandedSecrets(o *config.Options) (found []Weakness) {
	for _, s := range o.UnexpandedSecrets {
		w := Weakness{Pos: s.Pos, Name: s.Path}
		// The key of a transform can be a template of its own.
		w.IsRefused = !strings.HasPrefix(s.Path, "transforms.") || !strings.HasSuffix(s.Path, ".key")
		remedy, escape := "Remove the quotes", escapedDollar
		w.Summary = "has the name of a variable in quotes, which is not expanded, but taken literally"
		if !s.IsQuoted {
			setting := snippet.For(o.Written.Pos().File).Format(snippet.Set("expand_variables", true))
			remedy, escape = "Set "+setting+" at the top of the main file", escapedBraces
			w.Summary = `has a "${...}" that is not expanded, but taken literally`
		}
		if forData := keyAdvice(s.Path, escape); forData != "" {
			w.Advice = "Stored data may be encrypted with that text. " + remedy + ", and in the same edit " + forData
		} else if s.IsQuoted {
			w.Advice = remedy + ". To keep the text, write it " + escape + "."
		} else {
			w.Advice = remedy + ". To keep the text, also write it " + escape + "." + affectedKey(o)
		}
		found = append(found, w)
	}
	return found
}

// affectedKey returns a sentence about an encryption key that expand_variables would change, or "".
func affectedKey(o *config.Options) string {
	for _, s := range o.UnexpandedSecrets {
		if !s.IsQuoted && keyAdvice(s.Path, escapedBraces) != "" {
			return " That also changes " + s.Path + ", so follow its remedy at the same time."
		}
	}
	return ""
}

// keyAdvice says how to keep data readable if the option at a path is an encryption key. Otherwise it returns "".
func keyAdvice(path, escape string) string {
	path = strings.ToLower(path)
	name := path[strings.LastIndexByte(path, '.')+1:]
	ofStore := strings.HasPrefix(path, "storage.")
	switch {
	case path == "jetstream.key":
		return "set prev_key to the present text, " + escape + ". Then restart."
	case ofStore && name == "key":
		return "add the present text to previous, " + escape + ". Then restart."
	case name == "prev_key", name == "previous", name == "encryption_key", name == "key":
		return "write this text " + escape + " for as long as data needs it."
	}
	return ""
}
