package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/option"
)

// eachOption visits every option of a table and of its blocks, with a configuration that has %s for the option's value.
func eachOption(table *option.Table, around string, visit func(o *option.Option, format string)) {
	for _, o := range table.Options() {
		for _, name := range o.Names() {
			visit(o, fmt.Sprintf(around, name+" = %s"))
		}
		inside := "{ %s }"
		switch {
		case o.Table == nil:
			continue
		case strings.HasPrefix(string(o.Type), "map of"):
			inside = "{ A = { %s } }"
		case o.Type == option.TypeBlocks:
			inside = "[{ %s }]"
		}
		eachOption(o.Table, fmt.Sprintf(around, o.Name+" = "+inside), visit)
	}
}

func (s setup) read(t *testing.T, main, text string) (*Options, *option.Report) {
	t.Helper()
	s[main] = expanding + text
	tree, err := ParseFrom(s.inMemory(), main, s.env)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return Read(main, tree)
}

func TestNoProtectingOptionIsEmptiedByAVariableUnnoticed(t *testing.T) {
	t.Parallel()
	harmlessSecrets := []string{"prev_key", "srk_password", "nkey", "source"} // without them, something fails to open
	protecting := []string{"user", "username", "ca_file", "host", "source_networks", "operator", "trusted_keys"}
	s := setup{"$E": ""}
	eachOption(Table(), "%s", func(o *option.Option, format string) {
		if !slices.Contains(protecting, o.Name) && (!o.Secret || slices.Contains(harmlessSecrets, o.Name)) {
			return
		}
		for main, bare := range map[string]string{"c.conf": "$E", "c.toml": `"$E"`} {
			_, report := s.read(t, main, fmt.Sprintf(format, `"${E}"`))
			if !strings.Contains(fmt.Sprint(report.Errors), "is empty, because ${E} is") {
				t.Errorf("%s: %s: ${E} is not refused: %v", main, format, report)
			}
			options, _ := s.read(t, main, fmt.Sprintf(format, bare))
			if !strings.Contains(fmt.Sprint(options.Unprotected(), options.EmptyValues), "is empty, because $E is") {
				t.Errorf("%s: %s: nothing names $E: %v", main, format, options.EmptyValues)
			}
		}
	})
}

func TestEmptyValuesAreRefusedOrWarnedOf(t *testing.T) {
	t.Parallel()
	s := setup{"$E": "", "$ADDRESS": ":8222", "empty.conf": "# nothing\n", "nested.conf": "include? none.conf\n"}
	s["blank.conf"] = "\n"
	for _, test := range []struct{ text, refusal, warning string }{
		{`accounts: "${E}"`, "because ${E}", ""},
		{`auth: [{ driver: ldap, config { ca_file: "${E}" } }]`, "because ${E}", ""},
		{`modules { any { secrets: [a, "${E}"] } }`, "because ${E}", ""},
		{`cluster { authorization { include? none.conf } }`, "has no credentials", ""},
		{`mqtt { authorization { timeout: 1, include empty.conf } }`, "has no credentials", ""},
		{`leaf { authorization { users: [include empty.conf] } }`, "requires a user", ""},
		{`authorization { users: [{ user: a, permissions { include? none.conf } }] }`, "restrict nothing", ""},
		{`authorization { include nested.conf }`, "", "no client can log in"},
		{"merge_blocks: accounts\naccounts { include? none.conf }\naccounts { A {} }", "", "no client can log in"},
		{`leaf { authorization { users: [include? none.conf] } }`, "", "no leaf node can log in"},
		{`authorization { users: [] }`, "", `"users" is empty`},
		{`authorization { token: "" }`, `"token" is empty`, `"token" is empty`},
		{`cluster { authorization { password: x } }`, "has no user", ""},
		{`deployments { keys: [] }`, `"keys" is empty`, ""},
		{`jetstream { key: "${E:-}", prev_key: "${E}" }`, "", ""},
		{`accounts { A { users: [] }, B { users: [{ user: b, password: b }] } }`, "", ""},
		{`accounts { $SYS { users: [include? none.conf] } }`, "", ""},
		{`auth: [{ process: p, env { USER: "${E}" } }]`, "", ""},
		{"HOST: '${E}'\nserver_name: $HOST\ninclude? none.conf\nauthorization { token: t }", "", ""},
		{`include? none.conf`, "no login for clients", ""},
		{`include blank.conf`, "no login for clients", ""},
		{`include empty.conf`, "", "has only comments"},
		{`cluster { port: 6222, include empty.conf }`, "", "has only comments"},
		{`authorization { users: [{ user: a, password: a, include blank.conf }] }`, "may permit more", ""},
		{`authorization { users: [{ user: a, password: a, include empty.conf }] }`, "", ""},
		{`auth: [{ driver: oidc, config { rules: [{ account: A, include? none.conf }] } }]`, "may permit more", ""},
		{`auth: [{ driver: oidc, config { rules: [{ claims { a: b }, claims { c: d } }] } }]`, "is lost", ""},
		{`auth: [{ driver: ldap, config { rules: [{ groups: a }], rules: [{ account: A }] } }]`, "is lost", ""},
		{`websocket { same_origin: true, allowed_origins: [] }`, "", ""},
		{`cluster { port: 6222, include? none.conf }`, "has no authorization", ""},
		{`authorization { user: a, include? none.conf }`, "has no password", ""},
		{`accounts { A { users: [{ user: a, include empty.conf }] } }`, "has no password", ""},
		{`authorization { users: [{ user: a, password: "", include empty.conf }] }`, "", `"password" is empty`},
		{`http: "${E}:8222"`, "has no host, because ${E} is", ""},
		{`cluster { listen: "${E}:${PORT:-6222}" }`, "has no host, because ${E} is", ""},
		{`listen: "${E:-}:4222", http: "${ADDRESS}"`, "", ""},
	} {
		o, report := s.read(t, "c.conf", test.text)
		check := func(got []option.Complaint, want string) {
			if !strings.Contains(fmt.Sprint(got), want) || want == "" && len(got) > 0 {
				t.Errorf("%s\n got: %v\nwant: %s", test.text, got, want)
			}
		}
		check(append(report.Errors, o.Unprotected()...), test.refusal)
		check(o.EmptyValues, test.warning)
		check(report.Warnings, "")
	}
}

func TestNoErrorQuotesTheTextOfAFile(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"Qz7", "Qz7-Secret", "12Qz7secret", "host:Qz7secret", "nats://u:Qz7 secret@h:x", `a "Qz7" \ b..c`,
		"-----BEGIN KEY-----\r\nQz7abc//def+ghi\r\n-----END KEY-----",
	} {
		s := setup{"secret": text}
		eachOption(Table(), "%s", func(o *option.Option, format string) {
			if !strings.Contains(format, o.Name+" = %s") {
				return // an alias
			}
			for _, value := range []string{`"${file:secret}"`, `["${file:secret}"]`} {
				options, report := s.read(t, "c.conf", fmt.Sprintf(format, value))
				messages := report.String()
				if len(report.Errors) == 0 {
					messages += fmt.Sprint(options.Validate())
				}
				if strings.Contains(strings.ToLower(messages), "qz7") {
					t.Errorf("%s with %q: %s", fmt.Sprintf(format, value), text, messages)
				}
			}
		})
		s["c.conf"] = expanding + `include "${file:secret}"`
		if _, err := ParseFrom(s.inMemory(), "c.conf", s.env); err == nil || strings.Contains(err.Error(), "Qz7") {
			t.Errorf("the include of %q fails with %v", text, err)
		}
	}
}
