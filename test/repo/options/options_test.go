package options

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/ballast"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) {
	ballast.Keep()
	m.Run()
}

// exceptions are the options that have an effect which the check does not count.
var exceptions = []string{
	// They configure monitoring.
	"core/config/monitoring.go: MetricsConnections", "core/config/monitoring.go: MetricsLimit",
	// Only the program for Windows reads them.
	"core/config/tls.go: Match", "core/config/tls.go: MatchBy", "core/config/tls.go: SkipInvalid",
	// The driver reads them by name.
	"storage-drivers/file/config.go: journalOption", "storage-drivers/file/config.go: reserveOption",
	"storage-drivers/file/config.go: segmentOption",
	// The module copies every field that is written into its request.
	"plugins/declare/options.go: startSequence", "plugins/declare/options.go: startTime",
}

func TestEveryOptionHasAnEffectOrSaysThatItHasNone(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p := load(t)
	if found := len(p.options()); found < 500 {
		t.Fatalf("found only %d options", found)
	}
	unapplied := withoutEffect(p)
	for _, name := range unapplied {
		if !slices.Contains(exceptions, name) {
			t.Errorf(`nothing but monitoring reads %s: apply it, or write "No effect" in its Doc`, name)
		}
	}
	for _, name := range exceptions {
		if !slices.Contains(unapplied, name) {
			t.Errorf("remove %s from exceptions", name)
		}
	}
}

// withoutEffect returns the options that are not applied, although their text in the reference does not say so.
func withoutEffect(p *program) (names []string) {
	f := trace(p)
	for v, option := range p.options() {
		marked := strings.Contains(option.doc, "No effect")
		if !marked && !f.hasEffect(v) {
			names = append(names, option.name)
		}
	}
	slices.Sort(names)
	return names
}

// declaration is what the source says of an option.
type declaration struct {
	name string // of the file, and of the field or variable
	doc  string
}

// options returns the fields that options are bound to, and the variables that hold the options of drivers.
func (p *program) options() map[*types.Var]declaration {
	options := make(map[*types.Var]declaration)
	for file, syntax := range p.files {
		walk(syntax, func(node ast.Node, ancestors []ast.Node) {
			switch node := node.(type) {
			case *ast.ValueSpec:
				if v := p.variable(node.Names[0]); v != nil && isOption(v.Type()) && len(node.Values) == 1 {
					options[v] = declaration{file + ": " + v.Name(), p.docOf(node)}
				}
			case *ast.FuncLit:
				if field := p.boundField(node); field != nil {
					options[field] = declaration{file + ": " + field.Name(), p.docOf(ancestors[len(ancestors)-1])}
				}
			}
		})
	}
	return options
}

func isOption(t types.Type) bool {
	return t != nil && strings.HasPrefix(t.String(), "*"+module+"sdk/option.Of[")
}

// boundField returns the field of a function of the form that option.Into takes, or nil.
func (p *program) boundField(function *ast.FuncLit) *types.Var {
	if len(function.Body.List) != 1 || function.Type.Params.NumFields() != 1 {
		return nil
	}
	statement, ok := function.Body.List[0].(*ast.ReturnStmt)
	if !ok || len(statement.Results) != 1 {
		return nil
	}
	address, ok := statement.Results[0].(*ast.UnaryExpr)
	if !ok || address.Op != token.AND {
		return nil
	}
	field := p.variable(address.X)
	if field == nil || !field.IsField() {
		return nil
	}
	return field
}

// docOf returns the constant text that a declaration passes to Doc.
func (p *program) docOf(declaration ast.Node) string {
	for node := range ast.Preorder(declaration) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		if callee := p.named(call.Fun); callee != nil && callee.Name() == "Doc" {
			if text := p.Types[call.Args[0]].Value; text != nil {
				return constant.StringVal(text)
			}
		}
	}
	return ""
}

func TestOptionThatIsOnlyReportedIsFound(t *testing.T) {
	t.Parallel()
	p := newProgram()
	p.add(t, module+"plugins/monitor", map[string][]byte{"report.go": []byte(`package monitor
		type Report struct { Limit, Other int ` + "`json:\"limit\"`" + ` }
		func Show(r Report) { println(r.Limit) }`)})
	p.add(t, module+"server", map[string][]byte{"server.go": []byte(`package server
		import "` + module + `plugins/monitor"
		type Options struct { Applied, Reported, Returned, Unread, Marked int64 }
		type settings struct { applied, reported int }
		type text string
		func (t text) Doc(string) text { return t }
		func into(text, func(*Options) *int64) {}
		func bind() {
			into("a", func(o *Options) *int64 { return &o.Applied })
			into("b", func(o *Options) *int64 { return &o.Reported })
			into("c", func(o *Options) *int64 { return &o.Returned })
			into("d", func(o *Options) *int64 { return &o.Unread })
			into(text("e").Doc("No effect."), func(o *Options) *int64 { return &o.Marked })
		}
		func narrow(n int64) int { return int(n) }
		func limit(o *Options) int { return int(o.Returned) }
		func run(o *Options, count int) {
			s := settings{applied: int(o.Applied)}
			if o.Reported > 0 {
				s.reported = narrow(max(o.Reported, 1))
			}
			monitor.Show(monitor.Report{Limit: s.reported, Other: limit(o)})
			if count > s.applied {
				panic("too many")
			}
		}`)})
	want := []string{"server/server.go: Reported", "server/server.go: Returned", "server/server.go: Unread"}
	if got := withoutEffect(p); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
