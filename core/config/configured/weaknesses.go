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

// Weakness is a setting that seems to protect something, and does not. It is valid, since released files have it.
type Weakness struct {
	Pos     option.Position
	Name    string // of the option or the user
	Summary string // follows the name
	Advice  string // in sentences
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

// Weaknesses returns those of a configuration. They quote no secret.
func Weaknesses(o *config.Options) []Weakness {
	return slices.Concat(unexpandedSecrets(o), usersWithoutCredentials(o), misplacedProtections(o), insecureTLS(o),
		topicsAsSubjects(o))
}

const escapeAdvice = `with "$${" in place of "${"`

func unexpandedSecrets(o *config.Options) (found []Weakness) {
	if len(o.UnexpandedSecrets) == 0 {
		return nil
	}
	setting := snippet.For(o.Written.Pos().File).Format(snippet.Set("expand_variables", true))
	enable := "Set " + setting + " at the top of the main file"
	usual := enable + ". To keep the text, write it " + escapeAdvice + "."
	isKey := func(s config.UnexpandedSecret) bool { return keyAdvice(s.Path) != "" }
	if i := slices.IndexFunc(o.UnexpandedSecrets, isKey); i >= 0 {
		usual += " That also changes " + o.UnexpandedSecrets[i].Path + ", so follow its remedy at the same time."
	}
	for _, s := range o.UnexpandedSecrets {
		advice := usual
		if isKey(s) {
			advice = "Stored data may be encrypted with that text. " + enable +
				", and in the same edit " + keyAdvice(s.Path)
		}
		found = append(found, Weakness{
			Pos: s.Pos, Name: s.Path, Advice: advice,
			Summary: `has a "${...}" that is not expanded, but taken literally`,
		})
	}
	return found
}

// keyAdvice says how to keep data readable if the option at a path is an encryption key. Otherwise it returns "".
func keyAdvice(path string) string {
	path = strings.ToLower(path)
	name := path[strings.LastIndexByte(path, '.')+1:]
	ofStore := strings.HasPrefix(path, "storage.")
	switch {
	case path == "jetstream.key":
		return "set prev_key to the present text, " + escapeAdvice + ". Then restart."
	case ofStore && name == "key":
		return "add the present text to previous, " + escapeAdvice + ". Then restart."
	case name == "prev_key", name == "previous", name == "encryption_key", name == "key":
		return "write this text " + escapeAdvice + " for as long as data needs it."
	}
	return ""
}

// usersWithoutCredentials finds the users that seem to need a certificate, but can use no port that asks for theirs.
func usersWithoutCredentials(o *config.Options) (found []Weakness) {
	mapped := MappedConnectionTypes(o)
	if len(mapped) == 0 {
		return nil
	}
	for _, user := range o.AccountUsers() {
		if !user.OmitsPassword() || slices.ContainsFunc(mapped, user.AllowsType) || IsNoAuthUser(o, user.Name) {
			continue
		}
		found = append(found, Weakness{
			Pos: user.Pos, Name: fmt.Sprintf("user %q", user.Name),
			Summary: "logs in by its name alone: it has no password, and its allowed_connection_types exclude every " +
				"port with verify_and_map",
			Advice: "Give it a password, or set verify_and_map on its port. If this is meant, add " +
				snippet.For(user.Pos.File).Format(snippet.Set("password", "")) + ".",
		})
	}
	return found
}
