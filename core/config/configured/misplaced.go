package configured

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// misplacedProtections finds the options that would protect the server at the top level, but stand among the settings
// of a plugin that takes any. In TOML, that happens to a line that is appended below [transforms.config].
func misplacedProtections(o *config.Options) (found []Weakness) {
	search := func(owner string, at *config.Place, settings *option.Value) {
		owned := settingsOwner{o, owner}
		// A driver with a table refuses an unknown setting, so only the blocks within its settings can be free-form.
		hasTable := at.Script == "" && at.Required
		for _, field := range fieldsOf(settings) {
			switch {
			case owned.isVariable(field.Value):
			case at.Script != "" && restrictsListener(field):
				w := owned.misplaced(field)
				w.IsRefused = w.IsRefused && snippet.For(field.Pos.File) == snippet.TOML // braces make it deliberate
				found = append(found, w)
			case hasTable:
				found = append(found, owned.protectionsIn(fieldsOf(field.Value))...)
			default:
				found = append(found, owned.protectionsIn([]option.Field{field})...)
			}
		}
		found = append(found, owned.protectionsIn(fieldsOf(member(at.Beside, "env")))...)
	}
	for _, t := range o.Transforms {
		search(fmt.Sprintf("transform %q", t.Name), &t.Place, t.Config)
	}
	for i, a := range o.Auth {
		if a.Driver == "" { // the built-in ones have no free-form blocks, but some with a tls of their own
			search(fmt.Sprintf("entry %d of auth", i+1), &a.Place, a.Config)
		}
	}
	for _, store := range fieldsOf(o.Storage) {
		place := &config.Place{Required: true, Beside: store.Value}
		search(fmt.Sprintf("store %q", store.Key), place, member(store.Value, "config"))
	}
	return found
}

// settingsOwner is a plugin in a configuration.
type settingsOwner struct {
	options *config.Options
	name    string
}

// protectionsIn searches settings at any depth.
func (s settingsOwner) protectionsIn(fields []option.Field) (found []Weakness) {
	for _, field := range fields {
		switch {
		case s.isVariable(field.Value):
		case protects(field):
			found = append(found, s.misplaced(field))
		default:
			found = append(found, s.protectionsIn(fieldsOf(field.Value))...)
		}
	}
	return found
}

// isVariable reports whether a value is that of a top-level variable, which no slip puts among a plugin's settings.
func (s settingsOwner) isVariable(v *option.Value) bool {
	defines := func(f option.Field) bool { return f.Referenced && option.Same(f.Value, v) }
	return s.options.Written != nil && slices.ContainsFunc(s.options.Written.Written().Fields, defines)
}

func (s settingsOwner) misplaced(field option.Field) Weakness {
	syntax := snippet.For(field.Pos.File)
	move, reference := "to the top level of the file", field.Key+": $PLUGIN_SETTING"
	if syntax == snippet.TOML {
		move, reference = "above the first [table] of the file", field.Key+` = "$PLUGIN_SETTING"`
	}
	return Weakness{
		Pos: field.Pos, Name: field.Key, IsRefused: lacks(s.options, field.Key),
		Summary: "is a setting of " + s.name + " here, and does not protect the server",
		Advice: fmt.Sprintf("If it is meant for the server, move it %s. If it is meant for the plugin, begin the file "+
			"with its value as %s, and write `%s` here.",
			move, syntax.Format(snippet.Set("PLUGIN_SETTING", snippet.Elided{})), reference),
	}
}

// lacks reports whether a server is without the protection that a top-level key would give it.
func lacks(o *config.Options, key string) bool {
	name := "include"
	if known := config.Table().Lookup(key); known != nil {
		name = known.Name
	}
	switch name {
	case "tls":
		return o.Client.TLS == nil
	case "listen", "host":
		return net.ParseIP(o.Client.Host).IsUnspecified()
	case "transforms":
		return true
	}
	return o.AdmitsAnyone()
}

// restrictsListener reports whether a field has the form of an option that binds the client port to one address. Only
// a script is unlikely to have such a setting of its own, because it has no network.
func restrictsListener(field option.Field) bool {
	o := config.Table().Lookup(field.Key)
	if o == nil || o.Name != "listen" && o.Name != "host" {
		return false
	}
	host, _, err := net.SplitHostPort(field.Value.Text)
	if err != nil {
		host = field.Value.Text
	}
	address := net.ParseIP(host)
	return host == "localhost" || address != nil && !address.IsUnspecified()
}

// protects reports whether a field has the form of a top-level option that keeps clients out, or data from them.
// An include may hold any of those: TOML applies it only at the top level.
func protects(field option.Field) bool {
	o, value := config.Table().Lookup(field.Key), field.Value
	if strings.EqualFold(field.Key, "include") {
		return anyText(value, func(s string) bool { return config.IsTOML(s) || strings.HasSuffix(s, ".conf") })
	}
	if o == nil {
		return false
	}
	fits := func(block *option.Value) bool { return fitsTable(block, o.Table) }
	switch o.Name {
	case "authorization", "tls":
		return fits(value)
	case "accounts":
		return slices.ContainsFunc(value.Fields, func(account option.Field) bool { return fits(account.Value) })
	case "auth", "transforms":
		return slices.ContainsFunc(value.List, namesDriver)
	case "operator":
		isJWT := func(s string) bool { return strings.HasSuffix(s, ".jwt") || strings.HasPrefix(s, "eyJ") }
		return anyText(value, isJWT)
	case "trusted_keys":
		const shortestKey = 56
		return anyText(value, func(s string) bool {
			return len(s) == shortestKey && strings.HasPrefix(s, "O") || nkeys.IsValidPublicOperatorKey(s)
		})
	}
	return false
}

// fitsTable reports whether a value is a block that has options of the table, and no others except misspelt ones.
func fitsTable(block *option.Value, table *option.Table) bool {
	isOption := func(f option.Field) bool { return table.Lookup(f.Key) != nil }
	isForeign := func(f option.Field) bool { return suggest.Nearest(f.Key, table.Names()...) == "" && !f.Referenced }
	return slices.ContainsFunc(block.Fields, isOption) && !slices.ContainsFunc(block.Fields, isForeign)
}

func namesDriver(block *option.Value) bool {
	has := func(key string) bool { return member(block, key) != nil }
	return slices.ContainsFunc([]string{"driver", "process", "wasm", "address", "script"}, has)
}

// anyText reports whether a string, or one in a list, matches.
func anyText(value *option.Value, matches func(string) bool) bool {
	return matches(value.Text) || slices.ContainsFunc(value.List, func(v *option.Value) bool { return matches(v.Text) })
}

// fieldsOf returns the fields of a block, or of all blocks in a list. The value may be nil.
func fieldsOf(value *option.Value) []option.Field {
	if value == nil {
		return nil
	}
	fields := slices.Clip(value.Fields)
	for _, item := range value.List {
		fields = append(fields, fieldsOf(item)...)
	}
	return fields
}

// member returns the value of a block's field, or nil. The block may be nil.
func member(block *option.Value, key string) *option.Value {
	for _, field := range fieldsOf(block) {
		if strings.EqualFold(field.Key, key) {
			return field.Value
		}
	}
	return nil
}
