package rules

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// Rule grants an account and permissions to the users who meet a driver's condition.
type Rule[C any] struct {
	condition C // the zero value if the rule has none
	terms     auth.Terms
	account   pattern   // nil if the account contains no placeholder
	template  *template // nil if the permissions contain no placeholder
}

// List is the rules of one authenticator, in order. It is immutable.
type List[C any] []Rule[C]

// Option returns the option "rules". Each rule has the condition and the user options of sdk/auth. Besides {{user()}},
// its account and its permissions may contain {{function(NAME)}}.
func Option[C any](condition *option.Of[C], function string) *option.Of[List[C]] {
	table := option.NewTable(append([]option.Row{condition}, auth.TermsRows()...)...).Strict()
	return option.Custom("rules", option.TypeBlocks, func(n *option.Node) List[C] {
		if n.Kind() != option.List || len(n.Items()) == 0 {
			n.Errorf(`"rules" must be a list of at least one rule`)
			return nil
		}
		var list List[C]
		for _, item := range n.Items() {
			settings := table.Read(item)
			rule := Rule[C]{condition: condition.Get(settings), terms: auth.TermsOf(settings)}
			if p := rule.terms.Permissions; p != nil && reflect.ValueOf(*p).IsZero() {
				rule.terms.Permissions = nil // they name no side, so both keep the account's defaults
			}
			var err error
			rule.account, err = parseAccount(rule.terms.Account, function)
			if err != nil {
				item.Errorf("account %q: %v", rule.terms.Account, err)
			}
			rule.template, err = parseTemplate(rule.terms.Permissions, function)
			if err != nil {
				item.Errorf("%v", err)
			}
			list = append(list, rule)
		}
		return list
	}).Fields(table).Required().
		Doc("Rules that assign an account and permissions. The first match applies; without one the login fails.")
}

// User is an authenticated user.
type User[C any] struct {
	// Identity has the user's name and key, and Expires if the credentials end.
	Identity auth.Identity
	// Meets reports whether the user meets a rule's condition.
	Meets func(condition C) bool
	// Values returns the values of the placeholder {{function(name)}}.
	Values func(name string) []string
}

// Admit applies the first rule that matches the user.
func (l List[C]) Admit(attempt *auth.Attempt, now time.Time, user User[C]) auth.Verdict {
	id := user.Identity
	at := slices.IndexFunc(l, func(r Rule[C]) bool { return user.Meets(r.condition) })
	if at < 0 {
		return auth.Verdict{Outcome: auth.Reject, Detail: fmt.Sprintf("no rule matches user %q", id.User)}
	}
	terms, err := l[at].termsFor(user)
	if err != nil {
		return auth.Verdict{Outcome: auth.Reject, Detail: fmt.Sprintf("rule %d, user %q: %v", at+1, id.User, err)}
	}
	verdict := terms.Admit(attempt, now, id)
	// Terms.Admit has set Expires to the end of the rule's time range, if it has one.
	if granted := verdict.Identity; granted != nil && !id.Expires.IsZero() &&
		(granted.Expires.IsZero() || id.Expires.Before(granted.Expires)) {
		granted.Expires = id.Expires
	}
	return verdict
}

// termsFor returns the rule's terms with their placeholders filled in.
func (r Rule[C]) termsFor(user User[C]) (terms auth.Terms, err error) {
	terms = r.terms
	if r.account != nil {
		terms.Account, err = r.account.expandAccount(user.Identity.User, user.Values)
	}
	if r.template != nil && err == nil {
		terms.Permissions, err = r.template.expand(user.Identity.User, user.Values)
	}
	return terms, err
}

// Names returns the arguments of all placeholders in the rules.
func (l List[C]) Names() []string {
	var names []string
	for _, rule := range l {
		for _, s := range rule.account {
			if s.name != "" {
				names = append(names, s.name)
			}
		}
		if rule.template != nil {
			names = append(names, rule.template.names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Conditions returns the condition of each rule.
func (l List[C]) Conditions() []C {
	conditions := make([]C, len(l))
	for i, rule := range l {
		conditions[i] = rule.condition
	}
	return conditions
}
