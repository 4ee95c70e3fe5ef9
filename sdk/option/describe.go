package option

import (
	"encoding/json"
	"fmt"
	"time"
)

// manifestOption is the JSON form of an option in a manifest.
type manifestOption struct {
	Name       string          `json:"name"`
	Aliases    []string        `json:"aliases,omitempty"`
	Type       Type            `json:"type"`
	Custom     bool            `json:"custom,omitempty"`
	Default    json.RawMessage `json:"default,omitempty"`
	Unit       string          `json:"unit,omitempty"`
	Secret     bool            `json:"secret,omitempty"`
	Required   bool            `json:"required,omitempty"`
	Doc        string          `json:"doc,omitempty"`
	Deprecated string          `json:"deprecated,omitempty"`
	Fields     *Table          `json:"fields,omitempty"`
}

// MarshalJSON encodes the table as a list of options. Rules that are Go functions are left out: a reader of the list
// can reject unknown fields and wrong types, and leaves the other checks to the plugin.
func (t *Table) MarshalJSON() ([]byte, error) {
	list := make([]manifestOption, len(t.Options()))
	for i, o := range t.Options() {
		list[i] = manifestOption{
			Name: o.Name, Aliases: o.Aliases, Type: o.Type, Custom: o.custom, Default: writtenDefault(o.Default),
			Unit: o.Unit, Secret: o.Secret, Required: o.Required, Doc: o.Doc, Deprecated: o.Deprecated, Fields: o.Table,
		}
	}
	return json.Marshal(list)
}

// writtenDefault returns a default value as JSON, or nil if its type has no JSON form.
func writtenDefault(value any) json.RawMessage {
	switch v := value.(type) {
	case time.Duration:
		value = v.String()
	case Address:
		value = v.String()
	case string, bool, int64, []string, map[string]string, map[string]bool:
	default:
		return nil
	}
	text, _ := json.Marshal(value) // cannot fail for these types
	return text
}

// UnmarshalJSON decodes the output of MarshalJSON. The decoded table yields the same Go types as the original, except
// that [Custom] options yield their [*Value] as written.
func (t *Table) UnmarshalJSON(text []byte) error {
	var list []manifestOption
	if err := json.Unmarshal(text, &list); err != nil {
		return err
	}
	rows := make([]Row, len(list))
	seen := make(map[string]bool)
	for i, d := range list {
		for _, name := range append([]string{d.Name}, d.Aliases...) {
			if name == "" || seen[name] {
				return fmt.Errorf("option %d has an empty or duplicate name: %q", i, name)
			}
			seen[name] = true
		}
		o, err := d.option()
		if err != nil {
			return fmt.Errorf("option %q: %w", d.Name, err)
		}
		rows[i] = o
	}
	*t = *NewTable(rows...)
	return nil
}

// option builds the Option that d describes.
func (d *manifestOption) option() (*Option, error) {
	o := d.baseOption().option()
	if len(d.Default) > 0 && !d.Custom {
		v, err := ParseJSON("", d.Default)
		if err != nil {
			return nil, err
		}
		var report Report
		o.Default = o.read(NewNode("default", Position{}, v, &report))
		if err := report.Err(); err != nil {
			return nil, err
		}
	}
	o.Aliases = d.Aliases
	o.Unit = d.Unit
	o.Secret = d.Secret
	o.Required = d.Required
	o.Doc = d.Doc
	o.Deprecated = d.Deprecated
	o.Table = d.Fields
	return o, nil
}

// baseOption returns an option that parses values of d's type.
func (d *manifestOption) baseOption() Row {
	if !d.Custom {
		fields := d.Fields
		if fields == nil {
			fields = NewTable()
		}
		switch d.Type {
		case TypeText:
			return Text(d.Name)
		case TypeSwitch:
			return Switch(d.Name)
		case TypeNumber:
			return Number(d.Name)
		case TypeDuration:
			return DurationOrSeconds(d.Name) // Duration and DurationOrSeconds share this type
		case TypeSeconds:
			return Seconds(d.Name)
		case TypeSize:
			return Size(d.Name)
		case TypeAddress:
			return Listen(d.Name)
		case TypeTexts:
			return Texts(d.Name)
		case TypeTextOrList:
			return TextOrList(d.Name)
		case TypeTextMap:
			return TextMap(d.Name)
		case TypeBlock:
			return Block(d.Name, fields)
		case TypeBlocks:
			return Blocks(d.Name, fields)
		}
	}
	return Custom(d.Name, d.Type, func(n *Node) *Value { return n.Value })
}
