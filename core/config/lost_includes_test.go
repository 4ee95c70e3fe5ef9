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

func TestCredentialThatIsLostFromAPatternFailsAReloadAndAStart(t *testing.T) {
	t.Parallel()
	const pattern = "include \"*.part\"\n"
	type loss struct{ main, lost, kept string }
	losses := []loss{
		{"authorization { users: [{ user: a, " + pattern + "}] }", "password: b", "permissions { pub: a }"},
		{"accounts { A { users: [{ " + pattern + "}] } }", "pass: b", "user: a"},
	}
	for _, around := range []string{
		"...", "leaf { port: 7422, ... }", "cluster { port: 6222, ... }", "gateway { name: a, port: 7222, ... }",
		"websocket { port: 80, no_tls: true, ... }", "mqtt { port: 1883, ... }",
	} {
		main := strings.Replace(around, "...", "authorization { "+pattern+"}", 1)
		losses = append(losses, loss{main, "password: b", "user: a"}, loss{main, "user: a, pass: b", "timeout: 2"})
	}
	for _, test := range losses {
		s := setup{"a.part": test.lost, "b.part": test.kept}
		main := s.write(t, "c.conf", test.main)
		read := func() *Options {
			tree, err := Parse(main, s.env)
			if err != nil {
				t.Fatalf("%+v: %v", test, err)
			}
			o, report := Read(main, tree)
			if len(report.Errors) > 0 {
				t.Fatalf("%+v: %v", test, report)
			}
			return o
		}
		old := read()
		if err := os.Remove(filepath.Join(filepath.Dir(main), "a.part")); err != nil {
			t.Fatal(err)
		}
		next := read()
		if refuseLostIncludes(old, next) == nil || len(old.Unprotected()) > 0 || len(next.Unprotected()) == 0 {
			t.Errorf("%+v: error %v, refusals %v", test, refuseLostIncludes(old, next), next.Unprotected())
		}
	}
}
