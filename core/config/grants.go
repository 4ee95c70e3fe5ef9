package config

import (
	"strings"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// Grants are the host services that a transform or an authenticator may use, in any runtime.
type Grants struct {
	// KV names the key-value buckets that the transform may read.
	KV []string
	// KVMemory limits the copy of one bucket in one account, in bytes.
	KVMemory int64
	// Counters allows atomic counters.
	Counters bool
	// Ask holds patterns of the subjects to which the transform may send requests.
	Ask []string
	// Publish holds patterns of the subjects on which a transform may publish messages of its own.
	Publish []string
}

// DefaultKVMemory is the default of Grants.KVMemory.
const DefaultKVMemory = 64 << 20

// Any reports whether a service is granted. g may be nil.
func (g *Grants) Any() bool {
	return g != nil && (len(g.KV) > 0 || g.Counters || len(g.Ask) > 0 || len(g.Publish) > 0)
}

const grantsKey = "grants"

var grantsSchema = option.NewSchema([]option.Binding[*Grants]{
	option.Into(option.TextOrList("kv").
		Check(bucketNames).
		Doc("Key-value buckets that the transform may read, in the message's account."),
		func(g *Grants) *[]string { return &g.KV }),
	kvMemoryRow(),
	countersRow(),
	option.Into(option.TextOrList("ask").
		Check(patterns).
		Doc("Subject patterns to which the transform may send requests, in the message's account."),
		func(g *Grants) *[]string { return &g.Ask }),
	option.Into(option.TextOrList("publish").
		Check(patterns).
		Doc("Subject patterns on which the transform may publish messages of its own, in the message's account."),
		func(g *Grants) *[]string { return &g.Publish }),
}).IgnoreUnknown()

func grantsOption() *option.Of[*Grants] {
	return option.Struct(grantsKey, grantsSchema).
		Doc("Host services that the transform may use. A WASM module has further grants: plugin.wasm.")
}

func countersRow() option.Binding[*Grants] {
	return option.Into(option.Switch("counters").
		Doc("Allow atomic counters."),
		func(g *Grants) *bool { return &g.Counters })
}

func kvMemoryRow() option.Binding[*Grants] {
	return option.Into(option.Size("kv_memory").Default(DefaultKVMemory).Unit("bytes").
		Check(func(n *option.Node, size int64) {
			if size <= 0 {
				n.Errorf("kv_memory must be positive")
			}
		}).
		Doc("Memory limit of the server's copy of one bucket in one account."),
		func(g *Grants) *int64 { return &g.KVMemory })
}

var authGrantsSchema = option.NewSchema([]option.Binding[*Grants]{
	option.Into(option.TextOrList("kv").
		Check(inAccounts("bucket", bucketNames)).
		Doc("Key-value buckets that the authenticator may read, as ACCOUNT/bucket."),
		func(g *Grants) *[]string { return &g.KV }),
	kvMemoryRow(),
	countersRow(),
	option.Into(option.TextOrList("ask").
		Check(inAccounts("subject", patterns)).
		Doc("Subject patterns to which the authenticator may send requests, as ACCOUNT/subject."),
		func(g *Grants) *[]string { return &g.Ask }),
}).IgnoreUnknown()

func authGrantsOption() *option.Of[*Grants] {
	return option.Struct(grantsKey, authGrantsSchema).
		Doc("Host services that the authenticator may use. A WASM module has further grants: plugin.wasm.")
}

// inAccounts applies a check to the names in a list of "ACCOUNT/name".
func inAccounts(what string, check func(*option.Node, []string)) func(*option.Node, []string) {
	return func(n *option.Node, entries []string) {
		for _, entry := range entries {
			account, name, found := strings.Cut(entry, "/")
			if !found || account == "" {
				n.Errorf("%q does not name its account, want ACCOUNT/%s", entry, what)
				continue
			}
			check(n, []string{name})
		}
	}
}

func bucketNames(n *option.Node, names []string) {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
	for _, name := range names {
		if name == "" || strings.Trim(name, allowed) != "" {
			n.Errorf("%q is not a valid bucket name, want letters, digits, _ and -", name)
		}
	}
}

// passRuntimeGrants adds the grants of a driver that are not host services to the settings of its runtime, whose
// own table checks them.
func (p *Place) passRuntimeGrants(block *option.Node, services *option.Table) {
	names := services.Names()
	sandboxed := p.Driver == "" && p.Process == "" && p.Address == ""
	for _, grants := range block.Fields() {
		if !strings.EqualFold(grants.Key, grantsKey) {
			continue
		}
		rest := services.Rest(grants, "")
		for _, f := range rest.Fields {
			if !sandboxed && !f.Referenced {
				block.Report().Errorf(f.Pos, "unknown grant %q, want one of: %s%s",
					f.Key, strings.Join(names, ", "), suggest.Hint(f.Key, names...))
			}
		}
		if sandboxed && p.Beside != nil && grants.Kind() == option.Map {
			p.Beside.Fields = append(p.Beside.Fields, option.Field{Key: grantsKey, Pos: grants.Pos, Value: rest})
		}
	}
}
