package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// AccountTemplate defines every account whose name matches a pattern and that is not configured.
type AccountTemplate struct {
	Name string
	Pos  option.Position
	// Match is the pattern of the names. Its "*" stands for one or more characters.
	Match string
	// MaxAccounts is the number of live accounts on one server at which a login may add no more.
	MaxAccounts int64
	// Example is the account for a made-up name. Only its subjects differ from those of the others.
	Example Account

	body *option.Value // as written
}

const accountTemplatesKey = "account_templates"

var accountTemplateSchema = option.NewSchema(
	[]option.Binding[*AccountTemplate]{
		option.Into(option.Text("match").Required().
			Doc("Pattern of the account names, with one * and some fixed text."),
			func(t *AccountTemplate) *string { return &t.Match }),
		option.Into(option.Number("max_accounts").Default(100_000).Check(between(1, 100_000_000)).
			Doc("Live accounts on one server at which logins to further ones are refused."),
			func(t *AccountTemplate) *int64 { return &t.MaxAccounts }),
	},
	option.Within(func(t *AccountTemplate) *Account { return &t.Example }, accountBodyRows...),
).Keep(func(t *AccountTemplate) **option.Settings { return &t.Example.Written })

func accountTemplatesOption() *option.Of[[]*AccountTemplate] {
	return option.Custom(accountTemplatesKey, "map of blocks", readAccountTemplates).
		Fields(accountTemplateSchema.Table()).
		ReloadedBy(func(_, _ []*AccountTemplate) []string { return []string{"Reloaded: account templates"} }).
		Doc("Templates of accounts that an authenticator names; in their subjects, {{account()}} is the name.")
}

func readAccountTemplates(n *option.Node) (templates []*AccountTemplate) {
	example := snippet.For(n.Pos.File).Format(snippet.Block("NAME", snippet.Set("match", "c-*")))
	if n.Kind() != option.Map {
		n.Errorf("expected %s to have a block for each template: %s", accountTemplatesKey, example)
		return nil
	}
	for _, field := range n.Fields() {
		switch {
		case field.Referenced: // a variable, not a template
		case field.Kind() != option.Map:
			field.Errorf("expected %q to be the block of a template: %s", field.Key, example)
		default:
			templates = append(templates, readAccountTemplate(field))
		}
	}
	return templates
}

func readAccountTemplate(n *option.Node) *AccountTemplate {
	name := "NAME"
	for _, field := range n.Fields() {
		switch strings.ToLower(field.Key) {
		case "match":
			name = strings.Replace(field.String(), "*", "NAME", 1)
			if err := accountname.CheckPattern(field.String()); err != nil {
				field.Errorf("template %q: match %q: %v", n.Key, field.String(), err)
			}
		case "users":
			field.Errorf("template %q cannot have users: list its pattern in the accounts of an entry of auth", n.Key)
		}
	}
	checkPlaceholders(n)
	example := *n
	example.Value = bodyFor(n.Value, name)
	t := accountTemplateSchema.Read(&example)
	t.Name = n.Key
	t.Pos = n.Pos
	t.body = n.Value
	t.label(&t.Example, name)
	return t
}

// Account returns the account that the template yields for a name that matches it. It fails for a name that is not one
// literal subject token.
func (t *AccountTemplate) Account(name string) (*Account, error) {
	if err := accountname.Check(name); err != nil {
		return nil, fmt.Errorf("template %q refuses the name: %w", t.Name, err)
	}
	a := t.Example
	if t.body != nil {
		var report option.Report
		a = accountTemplateSchema.Read(option.NewNode(t.Name, t.Pos, bodyFor(t.body, name), &report)).Example
		if err := report.Err(); err != nil {
			return nil, fmt.Errorf("template %q: %w", t.Name, err)
		}
	}
	t.label(&a, name)
	return &a, nil
}

// label sets the fields of an account that do not come from the template's body.
func (t *AccountTemplate) label(a *Account, name string) {
	a.Name = name
	a.Pos = t.Pos
	a.Template = t.Name
}

// accountPlaceholder allows the spellings that the functions of a mapping do.
var accountPlaceholder = regexp.MustCompile(`\{\{\s*[aA]ccount\s*\(\s*\)\s*\}\}`)

// bodyFor returns the body of a template with the name of an account and its hashes in place.
func bodyFor(body *option.Value, name string) *option.Value {
	return hashAccount(withAccountName(body, name), name)
}

// withAccountName returns a copy of v in which name replaces {{account()}}, in strings and keys.
func withAccountName(v *option.Value, name string) *option.Value {
	return withTexts(v, func(text string) string {
		if !strings.Contains(text, "{{") {
			return text
		}
		return accountPlaceholder.ReplaceAllLiteralString(text, name)
	})
}

// withTexts returns a copy of v whose strings and keys have passed through fill.
func withTexts(v *option.Value, fill func(string) string) *option.Value {
	filled := *v
	filled.Text = fill(v.Text)
	filled.List = slices.Clone(v.List)
	filled.Fields = slices.Clone(v.Fields)
	if filled.Text != v.Text {
		filled.Variable = nil // it has the text from before
	}
	for i, item := range v.List {
		filled.List[i] = withTexts(item, fill)
	}
	for i, field := range v.Fields {
		filled.Fields[i].Key, filled.Fields[i].Value = fill(field.Key), withTexts(field.Value, fill)
	}
	return &filled
}

// mappingFunction matches the calls that a destination may have beside {{account()}}. Package mapping checks them.
var mappingFunction = regexp.MustCompile(`\{\{\s*\w+\s*\([^{}]+\)\s*\}\}`)

// checkPlaceholders refuses a misspelled placeholder, which would give all accounts the same literal subject.
func checkPlaceholders(n *option.Node) {
	check := func(text string, isDestination bool) {
		rest := accountPlaceholder.ReplaceAllLiteralString(text, "")
		rest = accountHash.ReplaceAllLiteralString(rest, "") // replaceAccountHashes checks those
		if isDestination {
			rest = mappingFunction.ReplaceAllLiteralString(rest, "")
		}
		if strings.ContainsAny(rest, "{}") {
			n.Errorf("%q has an unknown placeholder; a template knows only {{account()}}", text)
		}
	}
	var walk func(v *option.Value, isDestination bool)
	walk = func(v *option.Value, isDestination bool) {
		check(v.Text, isDestination)
		for _, item := range v.List {
			walk(item, isDestination)
		}
		for _, field := range v.Fields {
			key := strings.ToLower(field.Key)
			namesAccount := key == "account" || key == "accounts"
			if namesAccount && !isDestination && !option.Same(field.Value, withAccountName(field.Value, "")) {
				n.Report().Errorf(field.Pos, "%s cannot contain {{account()}}, which is for subjects", field.Key)
			}
			check(field.Key, false)
			walk(field.Value, isDestination || key == "to" || key == "mappings" || key == "maps")
		}
	}
	walk(n.Value, false)
}

// AccountTemplate returns the template whose pattern a name matches, or nil. A configured account of that name takes
// precedence over it.
func (o *Options) AccountTemplate(name string) *AccountTemplate {
	for _, t := range o.AccountTemplates {
		if accountname.Matches(t.Match, name) {
			return t
		}
	}
	return nil
}

// AccountPatterns returns the patterns of the templates. In a list of accounts, each stands for all names that match.
func (o *Options) AccountPatterns() (patterns []string) {
	for _, t := range o.AccountTemplates {
		patterns = append(patterns, t.Match)
	}
	return patterns
}
