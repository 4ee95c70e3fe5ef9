package wasm

import (
	"slices"

	"github.com/trellismq/trellis/sdk/option"
)

// withDeclaredNames returns settings with each option under its name in the manifest. A configuration may use an alias
// or another letter case, which a guest would take for an absent option.
func withDeclaredNames(v *option.Value, table *option.Table) *option.Value {
	if table == nil {
		return v
	}
	renamed := *v
	renamed.List = nil
	renamed.Fields = nil
	for _, element := range v.List {
		renamed.List = append(renamed.List, withDeclaredNames(element, table))
	}
	for _, field := range v.Fields {
		if o := table.Lookup(field.Key); o != nil {
			field.Key = o.Name
			if o.Type == option.TypeBlock || o.Type == option.TypeBlocks {
				field.Value = withDeclaredNames(field.Value, o.Table)
			}
			renamed.Fields = slices.DeleteFunc(renamed.Fields, func(f option.Field) bool { return f.Key == o.Name })
		}
		renamed.Fields = append(renamed.Fields, field)
	}
	return &renamed
}
