package host

import (
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/auth"
)

// formerNames maps the names that a link has had to its last generation under each. Links of one driver are numbered,
// so a reload that adds or removes one renames those after it.
type formerNames map[string]uint64

// formerNames returns those of the link that p continues, which has the same driver, settings and users.
func (c *chain) formerNames(p *planned) formerNames {
	if c == nil {
		return nil
	}
	for _, g := range c.links {
		sameDriver := g.origin == p.origin && g.description.Name == p.description.Name
		if sameDriver && slices.Equal(g.users, p.users) && sameSettings(g.raw, p.raw) {
			names := make(formerNames)
			maps.Copy(names, g.formerNames)
			names[g.name] = g.number
			return names
		}
	}
	return nil
}

// issuer returns the link that has accepted an identity, perhaps in an earlier chain, or nil.
func (c *chain) issuer(id *auth.Identity) (named *generation) {
	for _, g := range c.links {
		if last, found := g.formerNames[id.Driver]; found && id.Generation <= last {
			return g
		}
		if g.name == id.Driver {
			named = g
		}
	}
	return named
}
