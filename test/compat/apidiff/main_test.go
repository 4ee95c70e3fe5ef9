package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	importOfD = "package core\nimport `example.test/m/core/internal/d`\n"
	aliased   = `package d
type S struct { Rows []*Row; base }
func (*S) Stop(code int) {}
type base struct{ Promoted int }
type Row struct{ Name string; Next *Row }
type J interface{ M() }
type Other struct{ Field int }
`
)

var releasedFiles = map[string]string{
	"go.mod":                    "module example.test/m\n\ngo 1.26\n",
	"core/a.go":                 "package core\ntype I interface{ M() }\nfunc F(int) {}\n",
	"core/internal/b/b.go":      "package b\nfunc F() {}\n",
	"core/alias.go":             importOfD + "type S = d.S\ntype J = d.J\nfunc Leak(d.Other) {}\n",
	"core/internal/d/d.go":      aliased,
	"core/c/c.go":               "package c\nfunc F() {}\n",
	"sdk/guest/guest.go":        "package guest\n",
	"sdk/guest/guest_wasip1.go": "package guest\nfunc Serve() {}\n",
}

// module writes the released files with some of them replaced, and returns their API.
func module(t *testing.T, changed map[string]string) api {
	t.Helper()
	dir := t.TempDir()
	files := maps.Clone(releasedFiles)
	maps.Copy(files, changed)
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	loaded, err := loadAPI(dir, promise{"core", "core/broker", "sdk/..."})
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func records(t *testing.T) paths {
	dir := t.TempDir()
	return paths{
		snapshot: filepath.Join(dir, "released.zip"),
		exports:  filepath.Join(dir, "exports.txt"),
		dropped:  filepath.Join(dir, "dropped.txt"),
	}
}

func release(t *testing.T) paths {
	t.Helper()
	p := records(t)
	if err := record(module(t, nil), p); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestNewExportMustBeListedAndMentionNoInternalType(t *testing.T) {
	t.Parallel()
	p := release(t)
	for text, leaks := range map[string]bool{
		"func G(S) { Leak(d.Other{}) }":          false,
		"type G struct{ hidden d.Other }":        false,
		"func G() map[int]*d.Other { panic(0) }": true,
		"type G struct{ F func(d.Other) }":       true,
		"type G []d.Other":                       true,
		"type G = d.Other":                       true,
	} {
		var report strings.Builder
		err := check(&report, module(t, map[string]string{"core/new.go": importOfD + text}), p)
		unlisted := errors.Is(err, errUnlisted) && strings.Contains(report.String(), "+ core.G")
		if !unlisted || errors.Is(err, errLeak) != leaks {
			t.Errorf("%s: got %v:\n%s", text, err, &report)
		}
	}
}

func TestOnlyIncompatibleChangesOfPublicPackagesFail(t *testing.T) {
	t.Parallel()
	released := release(t)
	const d = "core/internal/d/d.go"
	edit := func(from, to string) string { return strings.Replace(aliased, from, to, 1) }
	for _, test := range []struct{ name, file, text, want string }{
		{"added function", "core/new.go", "package core\nfunc G() {}\n", ""},
		{"internal package", "core/internal/b/b.go", "package b\n", ""},
		{"package that is not listed", "core/c/c.go", "package c\n", ""},
		{"removed function", "core/a.go", "package core\ntype I interface{ M() }\n", "core.F: removed"},
		{"added method", "core/a.go", "package core\ntype I interface{ M(); N() }\nfunc F(int) {}\n", "I.N: added"},
		{"removed guest function", "sdk/guest/guest_wasip1.go", "package guest\n", "guest.Serve: removed"},
		{"removed method of an alias", d, edit("Stop", "stop"), "core.S.Stop: removed"},
		{"changed method of an alias", d, edit("code int", "code string"), "core.S.Stop: changed"},
		{"renamed parameter", d, edit("code int", "status int"), ""},
		{"removed promoted field", d, edit("Promoted", "promoted"), "core.S.Promoted: removed"},
		{"removed nested field", d, edit("Name string;", ""), "core.S.Rows.Name: removed"},
		{"added field", d, edit("Name string;", "Name, Title string;"), ""},
		{"added method of an aliased interface", d, edit("M()", "M(); N()"), "core.J: changed"},
		{"internal type without an alias", d, edit("Field int", ""), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var report strings.Builder
			current := module(t, map[string]string{test.file: test.text})
			p := released
			p.exports = filepath.Join(t.TempDir(), "exports.txt")
			if err := writeExports(p.exports, surfaceOf(current)); err != nil {
				t.Fatal(err)
			}
			err := check(&report, current, p)
			var want error
			if test.want != "" {
				want = errIncompatible
			}
			if !errors.Is(err, want) || !strings.Contains(report.String(), test.want) {
				t.Errorf("got %v, want %v and %q in:\n%s", err, want, test.want, &report)
			}
		})
	}
}

func TestInternalTypesMayMove(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]bool{
		"F: changed from func(*m/internal/a.T) to func(*m/internal/layer/a.T)":      true,
		"F: changed from func(*m/internal/a.T) to func(*m/internal/layer/a.T, int)": false,
		"F: changed from func(*m/internal/a.T) to func(*m/internal/a.U)":            false,
		"F: changed from func(*m/internal/a.T) to func(*m/core/layer/a.T)":          true,
		"F: changed from func(*m/core/a.T) to func(*m/core/layer/a.T)":              false,
		"F: changed from func(*other/a.T) to func(*other/layer/a.T)":                false,
		"F: changed from func(Alias) to func(Alias)":                                true,
		"F: removed": false,
	} {
		if got := movesInternalType(change, "m", promise{"core/*"}); got != want {
			t.Errorf("%s: got %v", change, got)
		}
	}
}

func TestOnlyTheNATSVersionMayGetANewValue(t *testing.T) {
	t.Parallel()
	const file = "core/broker/version.go"
	constants := func(text string) api { return module(t, map[string]string{file: "package broker\nconst " + text}) }
	p := records(t)
	if err := record(constants(`NATSVersion, Other = "1", "1"`), p); err != nil {
		t.Fatal(err)
	}
	for values, want := range map[string]error{`"2", "1"`: nil, `"1", "2"`: errIncompatible} {
		var report strings.Builder
		if err := check(&report, constants("NATSVersion, Other = "+values), p); !errors.Is(err, want) {
			t.Errorf("%s: got %v:\n%s", values, err, &report)
		}
	}
}

func TestOnlyDroppedNamesMayGo(t *testing.T) {
	t.Parallel()
	p := release(t)
	current := module(t, map[string]string{"core/a.go": "package core\ntype I interface{ M() }\n"})
	for dropped, want := range map[string]error{"core.F\n": nil, "core.I\nre.F\n": errIncompatible} {
		err := errors.Join(os.WriteFile(p.dropped, []byte(dropped), 0o644), writeExports(p.exports, surfaceOf(current)))
		if err != nil {
			t.Fatal(err)
		}
		var report strings.Builder
		if err := check(&report, current, p); !errors.Is(err, want) {
			t.Errorf("%q: got %v:\n%s", dropped, err, &report)
		}
	}
}
