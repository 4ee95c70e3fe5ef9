package host

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// A plugin with "serves" gets the configured users as its settings. A reload must be able to remove one of them while
// the plugin is down.

// predecessor returns the link of the same name that runs in the same plugin as p, or nil.
func (c *chain) predecessor(p *planned) *generation {
	if c == nil || p.origin == "" {
		return nil
	}
	for _, g := range c.links {
		if g.name == p.name && g.origin == p.origin {
			return g
		}
	}
	return nil
}

// allowLateOpen lets the driver of p open when its plugin is back, if the plugin need not check the settings first:
// they are the configured users, or it has accepted them before.
func (c *chain) allowLateOpen(ctx context.Context, p *planned) context.Context {
	before := c.predecessor(p)
	if before != nil && (p.servesUsers || sameSettings(before.raw, p.raw)) {
		return pluginsettings.Trust(ctx)
	}
	return ctx
}

// editedUsers maps the configured users whose entries were changed or removed to the first generation after that.
// The key "" stands for the token.
type editedUsers map[string]uint64

// editedUsers returns those of the generation with the given number, which is opened for p.
func (c *chain) editedUsers(p *planned, number uint64) editedUsers {
	before := c.predecessor(p)
	if before == nil || !p.servesUsers {
		return nil
	}
	edited := make(editedUsers)
	maps.Copy(edited, before.editedUsers)
	now := userEntries(p.raw)
	for name, entry := range userEntries(before.raw) {
		if !sameSettings(entry, now[name]) {
			edited[name] = number
		}
	}
	return edited
}

// outdates reports whether a live connection was accepted under an entry that is no longer configured. It then gets no
// grace period while the plugin is down.
func (e editedUsers) outdates(attempt *auth.Attempt) bool {
	isEdited := func(name string) bool { return attempt.Before.Generation < e[name] }
	return slices.ContainsFunc([]string{"", attempt.Before.User, cmp.Or(attempt.NKey, attempt.User)}, isEdited)
}

// userEntries returns the entries in the settings of a requirement, by name or nkey.
func userEntries(settings *option.Value) map[string]*option.Value {
	entries := make(map[string]*option.Value)
	for _, field := range settings.Fields {
		switch field.Key {
		case "token":
			entries[""] = settings
		case "users":
			for _, entry := range field.Value.List {
				entries[entry.Fields[slices.IndexFunc(entry.Fields, namesUser)].Value.Text] = entry
			}
		}
	}
	return entries
}

func namesUser(f option.Field) bool { return f.Key == "user" || f.Key == "nkey" }
