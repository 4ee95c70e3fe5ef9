package exchange

import (
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func stream(subject string, accounts ...string) *Export {
	return &Export{Kind: Streams, Subject: subject, Accounts: accounts}
}

func service(subject string, accounts ...string) *Export {
	return &Export{Kind: Services, Subject: subject, Accounts: accounts}
}

func fromStream(account, subject, to string) *Import {
	return &Import{Kind: Streams, Account: account, Subject: subject, To: to}
}

func fromService(account, subject, to string) *Import {
	return &Import{Kind: Services, Account: account, Subject: subject, To: to}
}

func TestRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		parties []*Party
		want    string
		is      error
	}{
		"no account": {[]*Party{{Name: "A", Imports: []*Import{fromStream("X", "a", "")}}},
			`"X" account not defined for stream import`, ErrMissingAccount},
		"no export": {[]*Party{{Name: "A", Imports: []*Import{fromService("B", "a", "")}}, {Name: "B"}},
			`Error adding service import "a": service import not authorized`, ErrNotAuthorized},
		"other kind": {[]*Party{{Name: "A", Imports: []*Import{fromService("B", "a", "")}}, {Name: "B", Exports: []*Export{stream("a")}}},
			`Error adding service import "a": service import not authorized`, ErrNotAuthorized},
		"private": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.b", "")}}, {Name: "B", Exports: []*Export{stream("a.*", "C")}}},
			`Error adding stream import "a.b": stream import not authorized`, ErrNotAuthorized},
		"the identical export decides": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.b", "")}},
			{Name: "B", Exports: []*Export{stream("a.*"), stream("a.b", "C")}}},
			`Error adding stream import "a.b": stream import not authorized`, ErrNotAuthorized},
		"wider than the export": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.>", "")}}, {Name: "B", Exports: []*Export{stream("a.*")}}},
			`Error adding stream import "a.>": stream import not authorized`, ErrNotAuthorized},
		"name of another at the token": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.C", "")}},
			{Name: "B", Exports: []*Export{{Kind: Streams, Subject: "a.*", TokenPosition: 2}}}},
			`Error adding stream import "a.C": stream import not authorized`, ErrNotAuthorized},
		"all names at the token": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.*", "")}},
			{Name: "B", Exports: []*Export{{Kind: Streams, Subject: "a.*", TokenPosition: 2}}}},
			`Error adding stream import "a.*": stream import not authorized`, ErrNotAuthorized},
		"token without a wildcard": {[]*Party{{Name: "B", Exports: []*Export{{Kind: Services, Subject: "a.*", TokenPosition: 1}}}},
			`Error adding service export "a.*": sublist: invalid subject`, ErrTokenPosition},
		"token beyond the end": {[]*Party{{Name: "B", Exports: []*Export{{Kind: Streams, Subject: "a.*", TokenPosition: 3}}}},
			`Error adding stream export "a.*": sublist: invalid subject`, ErrTokenPosition},
		"latency to a wildcard": {[]*Party{{Name: "B", Exports: []*Export{{Kind: Services, Subject: "a", Latency: &Latency{Subject: "x.*"}}}}},
			`Error adding service latency sampling for "a" on subject "x.*": invalid publish subject`, ErrLatencySubject},
		"latency to the service": {[]*Party{{Name: "B", Exports: []*Export{{Kind: Services, Subject: "a", Latency: &Latency{Subject: "a"}}}}},
			`Error adding service latency sampling for "a" on subject "a": invalid publish subject`, ErrLatencySubject},
		"latency of many answers": {[]*Party{{Name: "B", Exports: []*Export{{Kind: Services, Subject: "a", Response: Several, Latency: &Latency{Subject: "x"}}}}},
			`Error adding service latency sampling for "a" on subject "x": bad service response type`, ErrLatencyType},
		"prefix": {[]*Party{{Name: "A", Imports: []*Import{{Kind: Streams, Account: "B", Subject: "a.*", Prefix: "x.*"}}}, {Name: "B", Exports: []*Export{stream("a.*")}}},
			`Error adding stream import "a.*": stream import prefix can not contain wildcard tokens`, ErrPrefix},
		"twice the same stream": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a", ""), fromStream("B", "a", "x")}}, {Name: "B", Exports: []*Export{stream("a")}}},
			`Error adding stream import "a": stream import already exists`, ErrExists},
		"twice the same subject": {[]*Party{{Name: "A", Imports: []*Import{fromService("B", "a", ""), fromService("B", "b", "a")}}, {Name: "B", Exports: []*Export{service(">")}}},
			`Duplicate service import subject "a", previously used in import for account "B", subject "a"`, nil},
		"unused wildcard": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.*.*", "b.*")}}, {Name: "B", Exports: []*Export{stream("a.*.*")}}},
			`Error adding stream import "a.*.*": failed to create mapping transform for stream import subject from "a.*.*" to "b.*": invalid mapping destination: not using all of the token wildcard(s) in b.$1`, nil},
		"unused wildcard of a service": {[]*Party{{Name: "A", Imports: []*Import{fromService("B", "a.*.*", "b.$1.x")}}, {Name: "B", Exports: []*Export{service("a.*.*")}}},
			`Error adding service import "a.*.*": failed to create mapping transform for service import subject from "b.$1.x" to "a.*.*": invalid mapping destination: not using all of the token wildcard(s) in b.$1.x`, nil},
		"tail on one side": {[]*Party{{Name: "A", Imports: []*Import{fromService("B", "a.*.*", "b.$2.$1.>")}}, {Name: "B", Exports: []*Export{service("a.*.*")}}},
			`Error adding service import "a.*.*": failed to create mapping transform for service import subject from "b.$2.$1.>" to "a.*.*": invalid subject`, nil},
		"other functions": {[]*Party{{Name: "A", Imports: []*Import{fromStream("B", "a.*", "b.{{left(1,2)}}")}}, {Name: "B", Exports: []*Export{stream("a.*")}}},
			`Error adding stream import "a.*": failed to create mapping transform for stream import subject from "a.*" to "b.{{left(1,2)}}": invalid mapping destination: the only mapping function allowed for import transforms is {{Wildcard()}} in {{left(1,2)}}`, nil},
		"cycle of services": {[]*Party{
			{Name: "A", Exports: []*Export{service("a")}, Imports: []*Import{fromService("B", "a", "")}},
			{Name: "B", Exports: []*Export{service("a")}, Imports: []*Import{fromService("A", "a", "")}}},
			`Error adding service import "a": import forms a cycle`, ErrCycle},
		"cycle through patterns": {[]*Party{
			{Name: "A", Exports: []*Export{service("a.*")}, Imports: []*Import{fromService("B", "b.*", "a.*")}},
			{Name: "B", Exports: []*Export{service("b.*")}, Imports: []*Import{fromService("A", "a.x", "b.y")}}},
			`Error adding service import "a.x": import forms a cycle`, ErrCycle},
		"cycle of three streams": {[]*Party{
			{Name: "A", Exports: []*Export{stream("a")}, Imports: []*Import{fromStream("C", "a", "")}},
			{Name: "B", Exports: []*Export{stream("a")}, Imports: []*Import{fromStream("A", "a", "")}},
			{Name: "C", Exports: []*Export{stream("a")}, Imports: []*Import{fromStream("B", "a", "")}}},
			`Error adding stream import "a": import forms a cycle`, ErrCycle},
	} {
		t.Run(name, func(t *testing.T) {
			_, errs := Resolve(c.parties)
			if len(errs) != 1 || errs[0].Error() != c.want {
				t.Fatalf("errors %v, want %s", errs, c.want)
			}
			if c.is != nil && !errors.Is(errs[0], c.is) {
				t.Errorf("%v is not %v", errs[0], c.is)
			}
		})
	}
}

func TestWhatIsAuthorizedIsTaken(t *testing.T) {
	parties := []*Party{
		{Name: "A", Exports: []*Export{stream("a.>"), service("s.*"), stream("p.b", "B"), {Kind: Streams, Subject: "t.*", TokenPosition: 2}}},
		{Name: "B", Exports: []*Export{service("s")}, Imports: []*Import{
			fromStream("A", "a.b.*", ""), fromStream("A", "p.b", ""), fromStream("A", "t.B", "mine"), fromService("A", "s.x", "x"),
			fromService("B", "s", "self"), // of its own
		}},
		// Distinct subjects run both ways, and a subject may be taken from two accounts.
		{Name: "C", Exports: []*Export{service("c"), service("x")}, Imports: []*Import{fromService("D", "d", "")}},
		{Name: "D", Exports: []*Export{service("d"), service("x")}, Imports: []*Import{fromService("C", "c", "")}},
		{Name: "E", Imports: []*Import{fromService("C", "x", "y"), fromService("D", "x", "y")}},
	}
	taken, errs := Resolve(parties)
	if len(errs) != 0 {
		t.Fatalf("errors %v", errs)
	}
	if b := taken["B"]; len(b.Streams) != 3 || len(b.Services) != 2 || b.Services[0].Export != parties[0].Exports[1] {
		t.Errorf("B takes %+v", b)
	}
	if taken["A"] != nil || len(taken["E"].Services) != 2 {
		t.Errorf("A takes %+v, E %+v", taken["A"], taken["E"])
	}
}

// An automatic import gives way to a duplicate, and needs an export, which may be restricted.
func TestAutomaticImports(t *testing.T) {
	automatic := func(subject, to string) *Import {
		i := fromService("S", subject, to)
		i.Automatic = true
		return i
	}
	taken, errs := Resolve([]*Party{
		{Name: "S", Exports: []*Export{service("a"), service("b", "C")}},
		{Name: "A", Imports: []*Import{
			fromService("S", "a", "x"), automatic("a", "x"), automatic("a", "y"), automatic("b", "z"),
			automatic("unexported", "w"),
		}},
	})
	if len(errs) != 0 {
		t.Fatalf("errors %v", errs)
	}
	if a := taken["A"].Services; len(a) != 3 || a[0].Local != "x" || a[1].Local != "y" || a[2].Local != "z" {
		t.Errorf("A takes %+v", a)
	}
}

func TestRewriting(t *testing.T) {
	for _, c := range []struct {
		i                     *Import
		local                 string
		remoteName, localName string
	}{
		{fromStream("A", "a", ""), "a", "a", "a"},
		{fromStream("A", "a", "b"), "b", "a", "b"},
		{fromStream("A", "a.*.*", ""), "a.*.*", "a.1.2", "a.1.2"},
		{fromStream("A", "a.*.*", "b.$2.$1"), "b.*.*", "a.1.2", "b.2.1"},
		{fromStream("A", "a.*.*", "b.*.x.*"), "b.*.x.*", "a.1.2", "b.1.x.2"},
		{fromStream("A", "a.*.>", "b.{{wildcard(1)}}.>"), "b.*.>", "a.1.2.3", "b.1.2.3"},
		{&Import{Account: "A", Subject: "a.>", Prefix: "p"}, "p.a.>", "a.1.2", "p.a.1.2"},
		{&Import{Account: "A", Subject: "a.>", Prefix: "p."}, "p.a.>", "a.1.2", "p.a.1.2"},
		{fromService("A", "svc.*.*", "req.$2.$1"), "req.*.*", "svc.2.1", "req.1.2"},
		{fromService("A", "svc.>", "req.>"), "req.>", "svc.2.1", "req.2.1"},
		{fromService("A", "svc", "req.*.>"), "req.*.>", "svc", "req.2.1"},
		{fromService("A", "$JS.API.>", "js.>"), "js.>", "$JS.API.INFO", "js.INFO"},
	} {
		r, err := c.i.rewriting()
		if err != nil {
			t.Errorf("%+v: %v", c.i, err)
			continue
		}
		if r.Local != c.local {
			t.Errorf("%+v: local pattern %s, want %s", c.i, r.Local, c.local)
		}
		if got := string(r.AppendRemote(nil, []byte(c.localName))); got != c.remoteName {
			t.Errorf("%+v: %s is %s to the exporter, want %s", c.i, c.localName, got, c.remoteName)
		}
		if c.i.Kind == Services {
			continue
		}
		if got := string(r.AppendLocal(nil, []byte(c.remoteName))); got != c.localName {
			t.Errorf("%+v: %s is %s to the importer, want %s", c.i, c.remoteName, got, c.localName)
		}
	}
}

// What goes out and comes back is the same, for every order of the wildcards.
func TestRewritingThereAndBack(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		order := rapid.Permutation([]int{1, 2, 3}).Draw(t, "order")
		i := fromStream("A", "a.*.b.*.*", fmt.Sprintf("x.$%d.$%d.y.$%d", order[0], order[1], order[2]))
		r, err := i.rewriting()
		if err != nil {
			t.Fatal(err)
		}
		token := rapid.StringMatching(`[a-z0-9]{1,5}`)
		name := fmt.Sprintf("a.%s.b.%s.%s", token.Draw(t, "1"), token.Draw(t, "2"), token.Draw(t, "3"))
		local := r.AppendLocal(nil, []byte(name))
		if !subject.Matches(r.Local, local) {
			t.Fatalf("%s is not within %s", local, r.Local)
		}
		if back := string(r.AppendRemote(nil, local)); back != name {
			t.Fatalf("%s became %s and came back as %s", name, local, back)
		}
	})
}

func TestLiteralStreamKeepsItsLocalSubjectAsWritten(t *testing.T) {
	t.Parallel()
	for _, local := range []string{"in.a", "in.*", "in.>", "in.$1"} {
		taken, errs := Resolve([]*Party{
			{Name: "A", Exports: []*Export{stream("a")}}, {Name: "B", Imports: []*Import{fromStream("A", "a", local)}},
		})
		if len(errs) > 0 {
			t.Fatal(errs)
		}
		s := taken["B"].Streams[0]
		name, remote := s.AppendLocal(nil, []byte("a")), s.AppendRemote(nil, []byte(local))
		if s.Local != local || string(name) != local || string(remote) != "a" {
			t.Errorf("%s: the pattern is %q, and %q comes from %q", local, s.Local, name, remote)
		}
	}
}
