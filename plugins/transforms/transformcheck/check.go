package transformcheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// Selection returns an *option.InvalidError if a transform selects no message, or an account that cannot exist.
// resolves says whether an authenticator defines accounts.
func Selection(o *config.Options, resolves bool, transforms ...*config.Transform) error {
	var report option.Report
	for _, t := range transforms {
		refuse := func(key string, cause any) {
			report.Errorf(t.Written.PosOf(key), "transform %q: %s: %v", t.Name, key, cause)
		}
		selects := func(pattern string) bool { return !covered(pattern, t.Except) }
		selectsNoCopy := func(pattern string) bool { return pattern != t.RejectsTo && selects(pattern) }
		switch {
		case len(t.On) == 0:
			refuse("on", "the list is empty, so the transform would never run")
		case len(t.Subjects) == 0:
			refuse("subjects", "the list is empty, so the transform would never run")
		case !slices.ContainsFunc(t.Subjects, selects):
			refuse("except", "it covers all subjects, so the transform would never run")
		case !slices.ContainsFunc(t.Subjects, selectsNoCopy):
			refuse("rejects_to", "the transform skips this subject, and has no other")
		}
		for _, pattern := range t.Subjects {
			if slices.ContainsFunc(strings.Split(pattern, "."), hidesWildcard) {
				refuse("subjects", fmt.Sprintf("%q has a wildcard within a token, where it matches only itself; "+
					"write several subjects as a list", pattern))
			}
		}
		for _, name := range t.Accounts {
			if err := Account(o, resolves, name); err != nil {
				refuse("accounts", err)
			}
		}
	}
	return report.Err()
}

// covered reports whether each subject that matches a pattern also matches one of others. No set of literal tokens
// covers a "*", so several patterns can share the work only by the number of tokens.
func covered(pattern string, others []string) bool {
	coveredByOne := func(part string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return subject.SubsetOf(part, other) })
	}
	for !coveredByOne(pattern) {
		prefix, open := strings.CutSuffix(pattern, ">")
		if !open || prefix != "" && !strings.HasSuffix(prefix, ".") || !coveredByOne(prefix+"*") {
			return false
		}
		pattern = prefix + "*.>"
	}
	return true
}

// Warnings returns a line for each transform that names the default account although no client can log in to it,
// and for each that a module's callers bypass.
func Warnings(o *config.Options) (lines []string) {
	for _, t := range o.Transforms {
		if slices.Contains(t.Accounts, account.Default) && !usesDefaultAccount(o) {
			lines = append(lines, fmt.Sprintf("%s: transform %q: accounts: no user is in %q, "+
				"which does not stand for the other accounts", t.Written.PosOf("accounts"), t.Name, account.Default))
		}
		for _, line := range KindWarnings(o, t) {
			lines = append(lines, fmt.Sprintf("%s: %s", t.Written.PosOf("kinds"), line))
		}
	}
	return lines
}

func usesDefaultAccount(o *config.Options) bool {
	a := o.Authorization
	if len(o.Auth) > 0 || a != nil && (len(a.Users) > 0 || a.User != "" || a.Token != "" || a.Callout != nil) {
		return true
	}
	hasOwnUsers := func(a *config.Account) bool {
		return len(a.Users) > 0 && a.Name != cmp.Or(o.System.Account, account.System)
	}
	return !hasOperator(o) && !slices.ContainsFunc(o.Accounts, hasOwnUsers)
}

func hasOperator(o *config.Options) bool { return len(o.Operator.JWTs)+len(o.Operator.TrustedKeys) > 0 }

func hidesWildcard(token string) bool { return len(token) > 1 && strings.ContainsAny(token, "*>") }

// Account returns an error unless name is the pattern of a template, or a server with these options can have such an
// account. resolves says whether an authenticator defines accounts.
func Account(o *config.Options, resolves bool, name string) error {
	known := append(o.AccountPatterns(), account.Default, cmp.Or(o.System.Account, account.System))
	for _, a := range o.Accounts {
		known = append(known, a.Name)
	}
	operator := hasOperator(o)
	switch {
	case slices.Contains(known, name), operator && nkeys.IsValidAccountID(name):
		return nil
	case operator:
		return fmt.Errorf("%q is not an account's public key, which is its name in operator mode", name)
	case o.AccountTemplate(name) != nil && accountname.Check(name) == nil:
		return nil
	case len(o.AccountTemplates) > 0 && strings.Contains(name, "*"):
		return fmt.Errorf("no template has the pattern %q", name)
	case resolves && !strings.Contains(name, "*"):
		return nil
	}
	return fmt.Errorf("there is no account %q%s", name, suggest.Hint(name, known...))
}
