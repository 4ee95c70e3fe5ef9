package host

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// settingsBuilder builds driver settings. All values get the position of the block that they derive from, so that
// errors point there.
type settingsBuilder struct{ pos option.Position }

func (t settingsBuilder) text(s string) *option.Value {
	return &option.Value{Kind: option.String, Pos: t.pos, Text: s}
}

func (t settingsBuilder) number(n int64) *option.Value {
	return &option.Value{Kind: option.Int, Pos: t.pos, Int: n}
}

func (t settingsBuilder) boolean(b bool) *option.Value {
	return &option.Value{Kind: option.Bool, Pos: t.pos, Bool: b}
}

func (t settingsBuilder) list(items []*option.Value) *option.Value {
	return &option.Value{Kind: option.List, Pos: t.pos, List: items}
}

// texts returns a list of strings.
func texts[T any](t settingsBuilder, list []T, text func(T) string) *option.Value {
	var items []*option.Value
	for _, v := range list {
		items = append(items, t.text(text(v)))
	}
	return t.list(items)
}

func asText[T ~string](v T) string { return string(v) }

func (t settingsBuilder) block(fields ...option.Field) *option.Value {
	return &option.Value{Kind: option.Map, Pos: t.pos, Fields: fields}
}

func (t settingsBuilder) field(key string, v *option.Value) option.Field {
	return option.Field{Key: key, Pos: t.pos, Value: v}
}

// user returns a configured user's entry in the settings of its driver.
func (t settingsBuilder) user(account string, u *config.User) *option.Value {
	fields := []option.Field{t.field("account", t.text(account))}
	if u.NKey != "" {
		fields = append(fields, t.field("nkey", t.text(u.NKey)))
	} else {
		fields = append(fields, t.field("user", t.text(u.Name)), t.field("password", t.text(u.Password)))
	}
	if u.Permissions != nil {
		fields = append(fields, t.field("permissions", t.permissions(u.Permissions)))
	}
	return t.block(append(fields, t.restrictions(&u.Restrictions)...)...)
}

// restrictions returns the fields for a user's restrictions. It omits those that are not set.
func (t settingsBuilder) restrictions(r *auth.Restrictions) []option.Field {
	var fields []option.Field
	if len(r.ConnectionTypes) > 0 {
		fields = append(fields, t.field("allowed_connection_types", texts(t, r.ConnectionTypes, asText)))
	}
	if len(r.Sources) > 0 {
		fields = append(fields, t.field("source_networks", texts(t, r.Sources, netip.Prefix.String)))
	}
	if len(r.Times) > 0 {
		var ranges []*option.Value
		for _, hours := range r.Times {
			ranges = append(ranges, t.block(
				t.field("start", t.text(hours.Start.String())), t.field("end", t.text(hours.End.String()))))
		}
		fields = append(fields, t.field("times", t.list(ranges)))
	}
	if r.Location != nil {
		fields = append(fields, t.field("times_location", t.text(r.Location.String())))
	}
	if r.ProxyRequired {
		fields = append(fields, t.field("proxy_required", t.boolean(true)))
	}
	return fields
}

func (t settingsBuilder) permissions(p *auth.Permissions) *option.Value {
	fields := []option.Field{
		t.field("publish", t.subjects(p.Publish)),
		t.field("subscribe", t.subjects(p.Subscribe)),
	}
	if r := p.Responses; r != nil {
		fields = append(fields, t.field("allow_responses", t.block(
			t.field("max", t.number(int64(r.Max))), t.field("expires", t.text(r.Expires.String())))))
	}
	if p.Rights != nil {
		for _, kind := range auth.RightKinds() {
			fields = append(fields, t.field(string(kind), t.rights(p.Rights, kind)))
		}
	}
	return t.block(fields...)
}

func (t settingsBuilder) rights(all []auth.Right, kind auth.RightKind) *option.Value {
	var fields []option.Field
	for _, right := range all {
		if right.Kind == kind {
			fields = append(fields, t.field(right.Name, t.text(string(right.Access))))
		}
	}
	return t.block(fields...)
}

func (t settingsBuilder) subjects(s auth.Subjects) *option.Value {
	var fields []option.Field
	addIfSet := func(key string, list []string) {
		if list != nil {
			fields = append(fields, t.field(key, texts(t, list, asText)))
		}
	}
	addIfSet("allow", s.Allow)
	addIfSet("allow_topics", s.AllowTopics)
	addIfSet("deny_topics", s.DenyTopics)
	addIfSet("authorize", s.Authorize)
	return t.block(append(fields, t.field("deny", texts(t, s.Deny, asText)))...)
}

// sameSettings reports whether two values are equal, ignoring their positions.
func sameSettings(a, b *option.Value) bool {
	if a == nil || b == nil {
		return a == b
	}
	if a.Kind != b.Kind || a.Text != b.Text || a.Bool != b.Bool || a.Int != b.Int || a.Float != b.Float ||
		!a.Time.Equal(b.Time) {
		return false
	}
	return option.Same(a.Variable, b.Variable) && slices.EqualFunc(a.List, b.List, sameSettings) &&
		slices.EqualFunc(a.Fields, b.Fields, func(f, g option.Field) bool {
			return strings.EqualFold(f.Key, g.Key) && sameSettings(f.Value, g.Value) && sameNames(f, g)
		})
}

// sameNames compares the keys in two blocks of rights by their case too, since they are the names of streams.
func sameNames(a, b option.Field) bool {
	if a.Value == nil || !slices.Contains(auth.RightKinds(), auth.RightKind(strings.ToLower(a.Key))) {
		return true
	}
	return slices.EqualFunc(a.Value.Fields, b.Value.Fields, func(f, g option.Field) bool { return f.Key == g.Key })
}
