package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReloadLiftsNoRestrictionThatWentWithItsFile(t *testing.T) {
	t.Parallel()
	const (
		optional = "include? a.part\n"
		login    = "authorization { user: a, password: b }\n"
		tenant   = "accounts { sub { users: [{ user: a, password: b }] } }\n"
		merging  = "merge_blocks: accounts\n"
	)
	losses := map[string]func(path string) error{
		"deleted": os.Remove,
		"emptied": func(path string) error { return os.Truncate(path, 0) },
	}
	for _, test := range []struct{ before, after, part, lost string }{
		{before: optional, part: login, lost: "authorization"},
		{before: `include "*.part"`, part: login, lost: "authorization"},
		{before: "include nested.conf", part: login, lost: "authorization"},
		{before: optional, part: tenant, lost: "accounts"},
		{before: merging + "accounts { B {} }\n" + optional, part: tenant, lost: "sub"},
		{before: "leaf { port: 7422, " + optional + "}", part: login, lost: "authorization"},
		{before: "cluster { port: 6222, " + optional + "}", part: login, lost: "authorization"},
		{
			before: "authorization { users: [{ user: a, password: b, " + optional + "}] }",
			part:   "permissions { publish: a }", lost: "permissions",
		},

		{before: optional + login, part: "trace: true"},
		{before: optional + login, after: optional, part: "trace: true"},
		{before: optional, after: "trace: true", part: login},
		{before: optional, after: optional + login, part: login},
		{before: merging + "accounts { B { users: [{ user: b, password: b }] } }\n" + optional, part: tenant},
		{before: "authorization { " + optional + "}", part: "users: [{ user: a, permissions { pub: a } }]"},
	} {
		for loss, lose := range losses {
			s := setup{"a.part": test.part, "b.part": "debug: true", "nested.conf": `include "*.part"`}
			main := s.write(t, "c.conf", "")
			read := func(text string) *Options {
				if err := os.WriteFile(main, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				tree, err := Parse(main, s.env)
				if err != nil {
					t.Fatalf("%s: %v", text, err)
				}
				o, report := Read(main, tree)
				if len(report.Errors) > 0 {
					t.Fatalf("%s: %v", text, report)
				}
				return o
			}
			old := read(test.before)
			if err := lose(filepath.Join(filepath.Dir(main), "a.part")); err != nil {
				t.Fatal(err)
			}
			if test.after == "" {
				test.after = test.before
			}
			err := Refused(old, read(test.after))
			namesOption := err != nil && strings.Contains(err.Error(), `would remove "`+test.lost+`"`)
			if test.lost == "" && err != nil || test.lost != "" && !namesOption {
				t.Errorf("%+v, %s: %v", test, loss, err)
			}
		}
	}
}
