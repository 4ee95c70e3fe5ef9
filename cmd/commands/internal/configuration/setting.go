package configuration

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
)

// setting is one value of the effective configuration.
type setting struct {
	path  string
	value string // without secrets
	from  string // position, "default" or "command line"
}

const (
	fromDefault = "default"
	fromFlags   = "command line"
)

// lister lists the settings of blocks, with the defaults of omitted options.
type lister struct {
	drivers  *host.Registry
	settings []setting
}

func (l *lister) add(path, value, from string) {
	l.settings = append(l.settings, setting{path, value, from})
}

// block lists the fields of a block, and the defaults of its other options.
func (l *lister) block(path string, table *option.Table, v *option.Value) {
	written := make(map[*option.Option]bool)
	for _, field := range v.Fields {
		o := table.Lookup(field.Key)
		if o == nil { // a variable
			continue
		}
		written[o] = true
		if o.Name == "listen" { // sets both
			written[table.Lookup("host")], written[table.Lookup("port")] = true, true
		}
		if o.Name == "config" && o.Table == nil && table.Lookup("driver") != nil {
			l.driver(path+".config", v, field)
			continue
		}
		l.value(path+"."+o.Name, o, field.Value, field.Pos)
	}
	for _, o := range table.Options() {
		if text := defaultText(o); text != "" && !written[o] && o.Doc != "" {
			l.add(path+"."+o.Name, text, fromDefault)
		}
	}
}

// value lists a value of an option.
func (l *lister) value(path string, o *option.Option, v *option.Value, pos option.Position) {
	switch {
	case o.Secret:
		l.add(path, option.Redacted, pos.String())
	case path == "storage" && v.Kind == option.Map && len(v.Fields) > 0:
		l.stores(path, v)
	case v.Kind == option.Map && o.Table != nil && isMapOfNames(o):
		for _, field := range v.Fields {
			if !field.Referenced {
				l.value(path+"."+field.Key, elementOf(o), field.Value, field.Pos)
			}
		}
	case v.Kind == option.Map && o.Table != nil:
		l.block(path, o.Table, v)
	case v.Kind == option.List && o.Table != nil && len(v.List) > 0:
		for i, element := range v.List {
			l.value(path+"["+strconv.Itoa(i)+"]", elementOf(o), element, element.Pos)
		}
	default:
		l.add(path, formatValue(v, o.Table == nil && (o.Type == option.TypeBlock || o.Type == option.TypeBlocks)),
			pos.String())
	}
}

// driver lists the settings of a driver, which its own table describes.
func (l *lister) driver(path string, authenticator *option.Value, field option.Field) {
	name := driverOf(authenticator)
	for _, d := range l.drivers.Auth() {
		if d.Name == name && field.Value.Kind == option.Map {
			l.block(path, d.Options, field.Value)
			return
		}
	}
	l.add(path, formatValue(field.Value, true), field.Pos.String())
}

// stores lists the storage block: its roles, and the settings of each store.
func (l *lister) stores(path string, block *option.Value) {
	for _, field := range block.Fields {
		inside := path + "." + field.Key
		driver := l.drivers.Storage(driverOf(field.Value))
		switch {
		case field.Referenced && field.Value.Kind != option.Map: // a variable
		case field.Value.Kind == option.Map && driver != nil:
			ours, theirs := store.Split(field.Value.Fields)
			l.block(inside, store.HostTable(), &option.Value{Fields: ours})
			l.block(inside, driver.Describe().Options, &option.Value{Fields: theirs})
		default:
			l.add(inside, formatValue(field.Value, true), field.Pos.String())
		}
	}
}

// driverOf is the driver that a block names.
func driverOf(block *option.Value) string {
	for _, f := range block.Fields {
		if strings.EqualFold(f.Key, "driver") {
			return f.Value.Text
		}
	}
	return ""
}

// isMapOfNames reports whether the keys of a map are user-defined names, such as account names.
func isMapOfNames(o *option.Option) bool { return strings.HasPrefix(string(o.Type), "map of") }

// elementOf returns the option for an element of a list or of a map of names.
func elementOf(o *option.Option) *option.Option {
	return &option.Option{Name: o.Name, Type: option.TypeBlock, Table: o.Table}
}

// The parts of a URL that may hold a password or a token.
var (
	userInfo = regexp.MustCompile(`//[^\s",]*@`)
	query    = regexp.MustCompile(`(://[^\s"?]*\?)[^\s"]*`)
)

// redactURLs hides the secrets of the URLs within a text.
func redactURLs(text string) string {
	text = query.ReplaceAllString(text, "${1}"+option.Redacted)
	return userInfo.ReplaceAllString(text, "//"+option.Redacted+"@")
}

// formatValue renders a value as written. If no table describes it, only its keys are shown, because any value may be a
// secret.
func formatValue(v *option.Value, undescribed bool) string {
	if undescribed && (v.Kind == option.Map || v.Kind == option.List) {
		v = redacted(v)
	}
	text := v.Text
	if v.Kind != option.String {
		text = string(digest.JSON(v))
	}
	return redactURLs(text)
}

// redacted returns a copy of a value with its strings and numbers redacted.
func redacted(v *option.Value) *option.Value {
	c := *v
	c.List, c.Fields = nil, nil
	for _, element := range v.List {
		c.List = append(c.List, redacted(element))
	}
	for _, field := range v.Fields {
		field.Value = redacted(field.Value)
		c.Fields = append(c.Fields, field)
	}
	if c.Kind == option.String || c.Kind == option.Int || c.Kind == option.Float || c.Variable != nil {
		c.Kind, c.Text = option.String, option.Redacted
	}
	return &c
}
