//go:build integration

package slips

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// slipped is the main file under the name "", and the files that it includes.
type slipped map[string]block

// slip returns nil if it does not apply to a place.
type slip func(p place, s syntax) slipped

func is(p place, keys ...string) bool { return slices.Contains(keys, p.key) }

var (
	secrets      = []string{"token", "password"}
	logins       = []string{"authorization", "accounts", "auth"}
	restrictions = []string{"permissions", "default_permissions", "publish", "subscribe", "allow", "deny"}
)

// writes is the slip that gives some keys another value. more is added to the file.
func writes(value any, keys []string, more ...field) slip {
	return func(p place, _ syntax) slipped {
		if !is(p, keys...) {
			return nil
		}
		return slipped{"": append(p.replace(field{p.key, value}), more...)}
	}
}

var (
	texts     = slices.Concat(secrets, []string{"user", "deny"})
	expanding = field{"expand_variables", true}
)

var slips = map[string]slip{
	"empty variable":     writes(variable(empty), texts),
	"missing variable":   writes(variable(missing), texts),
	"shortened variable": writes(variable(cut), secrets),
	"empty reference":    writes("${"+empty+"}", texts, expanding),
	"missing file":       writes("${file:missing}", texts, expanding),
	"quotes":             writes("$"+full, secrets),
	"no expansion":       writes("${"+full+"}", append(secrets, "deny")),
	"empty text":         writes("", []string{"token", "user"}),
	"topic filter":       writes("admin/#", []string{"deny"}),
	"mixed filter":       writes("admin/>", []string{"deny"}),
	"empty variable of the file": func(p place, _ syntax) slipped {
		if !is(p, texts...) {
			return nil
		}
		return slipped{"": append(of("NOTHING", ""), p.replace(field{p.key, variable("NOTHING")})...)}
	},
	"defaults outside their account": func(p place, _ syntax) slipped {
		if p.path != "accounts.SHOP.default_permissions" {
			return nil
		}
		return slipped{"": append(p.replace(), field{"authorization", block{p.field}})}
	},
	"emptied":         emptied,
	"repeated":        repeated,
	"missing include": included("include?", nil),
	"empty include":   included("include!", slipped{"part": nil}),
	"misplaced":       misplaced,
	"defaults replaced": func(p place, _ syntax) slipped {
		if p.path != "accounts.SHOP.users.0.password" {
			return nil
		}
		return slipped{"": p.replace(p.field, field{"permissions", of("allow_responses", false)})}
	},
	"defaults of a single user": func(p place, _ syntax) slipped {
		if p.path != "authorization.users" {
			return nil
		}
		return slipped{"": p.replace(p.value.(list)[0].(block)...)}
	},
}

// emptied leaves out deny and accounts: without entries, these name no protection. It does empty an account's users.
func emptied(p place, _ syntax) slipped {
	if !is(p, "authorization", "auth", "users") && !is(p, restrictions...) || p.key == "deny" {
		return nil
	}
	if _, isList := p.value.(list); isList {
		return slipped{"": p.replace(field{p.key, list{}})}
	}
	return slipped{"": p.replace(field{p.key, block{}})}
}

// later has a second entry for a key, as someone would add it to set one more thing.
var later = map[string]any{
	"authorization": of("timeout", 5), "accounts": of("OTHER", block{}), "SHOP": of("limits", of("max_subs", 9)),
	"deny": "other.>", "publish": of("deny", "other.>"), "subscribe": of("deny", "other.>"),
	"permissions": of("allow_responses", true), "default_permissions": of("publish", ">"),
	"users": list{}, "auth": list{},
	"leafnodes": port("leafnodes").value, "cluster": port("cluster").value, "mqtt": port("mqtt").value,
	"websocket": port("websocket").value,
}

func repeated(p place, s syntax) slipped {
	second := field{p.key, later[p.key]}
	switch {
	case second.value == nil:
		return nil
	case s == tomlSyntax: // a key can be repeated only in another file
		return slipped{"": p.replace(field{"include!", "part"}, second), "part": {p.field}}
	}
	return slipped{"": p.replace(p.field, second)}
}

// included moves a login or a restriction into a file, which is then lost.
func included(directive string, others slipped) slip {
	return func(p place, _ syntax) slipped {
		if !is(p, logins...) && !is(p, "users", "token", "password", "publish", "subscribe") &&
			!is(p, "permissions", "default_permissions") {
			return nil
		}
		result := slipped{"": p.replace(field{directive, "part"})}
		maps.Copy(result, others)
		return result
	}
}

// misplaced puts a login among the settings of a script, as a line below the wrong table of TOML would.
func misplaced(p place, _ syntax) slipped {
	if !p.isTopLevel() || !is(p, logins...) {
		return nil
	}
	script := of("name", "noop", "on", "publish", "subjects", "a", "script", "@dir/noop.js", "config", block{p.field})
	return slipped{"": slices.DeleteFunc(p.replace(field{"transforms", list{script}}),
		func(f field) bool { return f.key == "system_account" })}
}

func (s *site) writeAll(x syntax, files slipped) {
	s.write("noop.js", "export default () => {}")
	for name, b := range files {
		if name == "" {
			s.writeMain(x.file(b))
		} else {
			s.write(name+string(x), x.file(b))
		}
	}
}

// guesses are what a stranger can learn from a file without its variables.
var guesses = []string{"", "$" + full, "${" + full + "}", "s3"}

func (s *site) expectProtected(f protected) {
	s.t.Helper()
	for _, d := range f.doors {
		for _, guess := range guesses {
			for _, stranger := range []login{{"", guess}, {"ann", guess}} {
				if s.admits(d, stranger) {
					s.t.Fatalf("%s admits %+v", d, stranger)
				}
			}
		}
	}
	if f.isRestricted && (s.permits(f.member, publishDenied) || s.permits(f.member, subscribeDenied)) {
		s.t.Fatal("the restricted user may use a denied subject")
	}
}

func (s *site) expectMemberAdmitted(f protected) {
	s.t.Helper()
	for _, d := range f.doors {
		if !s.admits(d, f.member) {
			s.t.Fatalf("%s refuses its member", d)
		}
	}
}

// eachSlip visits every slip at every place of a file.
func eachSlip(f protected, x syntax, visit func(name string, files slipped)) {
	for _, p := range placesOf(f.block, "", func(changed any) block { return changed.(block) }) {
		for _, name := range slices.Sorted(maps.Keys(slips)) {
			if files := slips[name](p, x); files != nil {
				visit(name+" at "+p.path, files)
			}
		}
	}
}

func eachFile(t *testing.T, test func(*testing.T, protected, syntax)) {
	for _, f := range files {
		for _, x := range syntaxes {
			t.Run(f.name+string(x), func(t *testing.T) {
				t.Parallel()
				test(t, f, x)
			})
		}
	}
}

func TestSlipIsRefusedAtAStartOrLetsNoOneIn(t *testing.T) {
	t.Parallel()
	eachFile(t, func(t *testing.T, f protected, x syntax) {
		eachSlip(f, x, func(name string, files slipped) {
			t.Run(name, func(t *testing.T) {
				s := newSite(t, x)
				s.writeAll(x, files)
				err := s.start()
				if err == nil {
					s.expectProtected(f)
				} else if strings.Contains(err.Error(), secret) {
					t.Errorf("the refusal shows the secret: %v", err)
				}
			})
		})
	})
}

func TestSlipIsRefusedAtAReloadOrLetsNoOneIn(t *testing.T) {
	t.Parallel()
	eachFile(t, func(t *testing.T, f protected, x syntax) {
		s := newSite(t, x)
		s.writeAll(x, slipped{"": f.block})
		must(t, s.start())
		s.expectMemberAdmitted(f)
		s.expectProtected(f)
		try := func(name string, files slipped) {
			t.Run(name, func(t *testing.T) {
				s := *s
				s.t = t
				s.writeAll(x, files)
				if s.server.Reload() != nil {
					s.expectMemberAdmitted(f) // a refusal changes nothing
				}
				s.expectProtected(f)
			})
			s.writeAll(x, slipped{"": f.block, "part": nil})
			must(t, s.server.Reload())
		}
		eachSlip(f, x, try)
		for _, p := range placesOf(f.block, "", func(changed any) block { return changed.(block) }) {
			// Without its block, a route port has no login, which a reload may ask for.
			if f.name != "cluster" && (is(p, logins...) || is(p, "users", "token", "SHOP")) {
				try("removed at "+p.path, slipped{"": p.replace()})
			}
		}
	})
}
