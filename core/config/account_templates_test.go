package config

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/proptest"
)

const shopExports = `SHOP { exports: [{ stream: "news.*.>", account_token_position: 2, accounts: ["c-*"] }] }`

const customerBody = `
	jetstream { max_file: 1MB }
	limits { max_connections: 3 }
	default_permissions { publish: "own.{{account()}}.>" }
	mappings { "in.{{ account() }}.*": "out.{{account()}}.{{wildcard(1)}}" }
	imports: [{ stream: { account: SHOP, subject: "news.{{account()}}.>" }, to: "news.>" }]`

func withTemplate(body string) string {
	return fmt.Sprintf("accounts { %s }\naccount_templates { customer { match: \"c-*\"\n%s } }\n", shopExports, body)
}

func TestTemplateYieldsTheAccountThatIsWrittenOut(t *testing.T) {
	t.Parallel()
	template := valid(t, withTemplate(customerBody)).AccountTemplates[0]
	proptest.Check(t, func(r *rapid.T) {
		name := rapid.StringMatching(`c-[a-zA-Z0-9_@%$ü-]{1,20}`).Draw(r, "name")
		body := accountPlaceholder.ReplaceAllLiteralString(customerBody, name)
		written := fmt.Sprintf("accounts { %s, %q { %s } }", shopExports, name, body)
		want := valid(t, withTemplate("")+written).Account(name)
		want.Template = "customer"
		got, err := template.Account(name)
		if err != nil || !option.Same(got, want) {
			r.Fatalf("got %+v, %v, want %+v", got, err, want)
		}
	})
}

func TestInvalidTemplatesAreExplained(t *testing.T) {
	t.Parallel()
	templates := func(text string) string { return "account_templates { " + text + " }\n" }
	imports := func(account, subject string) string {
		return withTemplate(fmt.Sprintf("imports: [{ stream: { account: %q, subject: %q } }]", account, subject))
	}
	assigns := func(name string) string {
		return withTemplate("") + fmt.Sprintf("auth: [{ driver: sql, accounts: %q }]", name)
	}
	for text, want := range map[string]string{
		"account_templates: [a]":                                "a block for each template",
		templates(`match: "c-*"`):                               `"match" to be the block of a template`,
		templates(`a {}`):                                       "match",
		templates(`a { match: "*" }`):                           "some fixed text",
		templates(`a { match: "c" }`):                           `one "*"`,
		templates(`a { match: "c-*-*" }`):                       `one "*"`,
		templates(`a { match: "c.*" }`):                         `it contains '.'`,
		templates(`a { match: "c-*" }, b { match: "c-eu-*" }`):  "overlap",
		templates(`a { match: "c-*" }, b { match: "*-trial" }`): "overlap",
		templates(`a { match: "S*" }`) + "system_account: SYS":  "matches the system account",
		withTemplate("") + "operator: op.jwt":                   "operator mode",
		withTemplate("users: [{ user: a, password: b }]"):       "cannot have users",
		withTemplate("max_accounts: 0"):                         "max_accounts must be",
		withTemplate("jetstrem: enabled"):                       "unknown field",
		imports("SHOP", "news.{{account}}.>"):                   "unknown placeholder",
		imports("SHOP", "news.{{user()}}.>"):                    "unknown placeholder",
		imports("SHOP", "news.{account()}.>"):                   "unknown placeholder",
		imports("{{account()}}", "a"):                           "which is for subjects",
		imports("SHOP", "news.c-ann.>"):                         "not authorized",
		imports("NOBODY", "a"):                                  "not defined",
		assigns("d-*"):                                          `no template has the pattern "d-*"`,
		assigns("c-ann"):                                        `list its pattern "c-*"`,
	} {
		if _, report := read(t, text); len(report.Errors) == 0 || !strings.Contains(report.String(), want) {
			t.Errorf("%s\ngot %s, want %q", text, report, want)
		}
	}
}

func TestAccountOfATemplateThatTheFileNamesAlwaysExists(t *testing.T) {
	t.Parallel()
	o := valid(t, `
		accounts { SHOP { imports: [{ stream: { account: c-ann, subject: "audit.c-ann" } }] } }
		account_templates { customer { match: "c-*", exports: [{ stream: "audit.{{account()}}" }] } }
		leafnodes { remotes: [{ url: "nats://hub", account: c-bob }] }`)
	var got []string
	for _, a := range o.Accounts {
		got = append(got, a.Name+" "+a.Template)
	}
	if want := []string{"SHOP ", "c-ann customer", "c-bob customer"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyAChangedTemplateIsADifference(t *testing.T) {
	t.Parallel()
	old := valid(t, withTemplate(customerBody))
	if d := Diff(old, valid(t, "\n\n"+withTemplate(customerBody))); len(d) != 0 {
		t.Errorf("an unchanged template differs: %v", d)
	}
	changed := valid(t, withTemplate(strings.Replace(customerBody, "1MB", "2MB", 1)))
	if lines := ReloadLines(Diff(old, changed)); !slices.Contains(lines, "Reloaded: account templates") {
		t.Errorf("got %q", lines)
	}
	if err := Refused(old, changed); err != nil {
		t.Error(err)
	}
}

func FuzzValidTemplateLeavesNoPlaceholder(f *testing.F) {
	f.Add(customerBody)
	f.Add(`exports: [{ service: "a.{{account()}}", latency: "b.{{account()}}" }]`)
	f.Fuzz(func(t *testing.T, body string) {
		noFile := func(string) ([]byte, error) { return nil, fs.ErrNotExist }
		tree, err := conf.Parse("c.conf", []byte(withTemplate(body)), noEnv, noFile)
		if err != nil {
			return
		}
		o, report := Read("c.conf", tree)
		if len(report.Errors) > 0 || o.AccountTemplate("c-1") == nil {
			return
		}
		a, err := o.AccountTemplate("c-1").Account("c-1")
		if err != nil {
			return
		}
		for _, i := range a.Imports {
			if strings.Contains(i.Subject, "{{") {
				t.Fatalf("imports %q", i.Subject)
			}
		}
	})
}
