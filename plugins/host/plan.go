package host

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// Plan is what a configuration asks for, found valid but not yet opened. It is
// immutable.
type Plan struct {
	links []planned
}

// planned is one link of the chain of authenticators.
type planned struct {
	registered
	name     string // of the link, unique in the chain
	origin   string // of a plugin, empty for a driver that is compiled in
	pos      option.Position
	raw      *option.Value // what settings were read from
	settings *option.Settings
	link
}

// link is what a place in the chain makes of the driver that takes it.
type link struct {
	users   clientele
	scope   scope
	grant   grant
	timeout time.Duration // 0: as long as the attempt may take
	cache   time.Duration // how long answers are kept; 0: not at all
	locals  []string      // see localUsers; only of the compiled-in driver that serves them
	yields  bool          // its failure does not keep local users out
}

// Plan finds out which drivers the configuration needs, and checks their
// settings. Nothing is opened. The error is an *option.InvalidError that tells
// everything that is wrong.
//
// Without an explicit chain, the users of the authorization and accounts blocks
// are served by the drivers made for their kind. In an explicit chain they become
// the settings of the first link of that driver that has no settings of its own, or of a plugin that says
// in whose place it stands: no plugin gets passwords by calling itself "userpass".
func (r *Plugins) Plan(o *config.Options) (*Plan, error) {
	p := planner{drivers: r, needs: needs(o), plan: new(Plan)}
	if len(o.Auth) == 0 {
		for _, n := range p.needs {
			p.add(n.driver, &config.Place{Driver: n.driver, Pos: n.pos}, n.settings, link{grant: n.grant})
		}
	} else {
		p.explicit(o)
	}
	if err := p.report.Err(); err != nil {
		return nil, err
	}
	return p.plan, nil
}

type planner struct {
	drivers *Plugins
	needs   []need
	plan    *Plan
	report  option.Report
}

func (p *planner) explicit(o *config.Options) {
	for _, entry := range o.Auth {
		settings := entry.Config
		l := link{users: entry.Users, scope: scope{only: entry.Accounts, except: systemAccount(o)}, timeout: entry.Timeout, cache: entry.Cache}
		l.yields = entry.Driver == "" && entry.Serves == "" && len(entry.Users) == 0
		if settings == nil {
			part := cmp.Or(entry.Driver, entry.Serves)
			if i := slices.IndexFunc(p.needs, func(n need) bool { return n.driver == part }); i >= 0 {
				// The operator bound these users to their accounts already.
				settings = p.needs[i].settings
				l.scope.except = ""
				l.grant = p.needs[i].grant
				p.needs = slices.Delete(p.needs, i, i+1)
				if entry.Driver == userpassDriver {
					l.locals = localUsers(o)
				}
			} else {
				settings = tree{entry.Pos}.block()
			}
		}
		added := p.add(cmp.Or(entry.Serves, called(&entry.Place)), &entry.Place, settings, l)
		if added != nil && l.cache > 0 && len(added.description.CacheKey) == 0 {
			p.report.Errorf(entry.Written.PosOf("cache"), "results of the authenticator %q cannot be cached: it declares no cache key", added.name)
		}
	}
	for _, n := range p.needs {
		p.report.Errorf(n.pos, "%s need the authenticator driver %q, which is missing from \"auth\"", n.what, n.driver)
	}
}

// add appends a link of that name and returns it, or reports why it cannot.
func (p *planner) add(name string, at *config.Place, settings *option.Value, l link) *planned {
	name = p.plan.free(name)
	known, origin := p.drivers.authenticator(at, name, &p.report)
	if known.driver == nil {
		return nil
	}
	p.plan.links = append(p.plan.links, planned{
		registered: known,
		name:       name,
		origin:     origin,
		pos:        at.Pos,
		raw:        settings,
		settings:   known.description.Options.Read(option.NewNode("config", at.Pos, settings, &p.report)),
		link:       l,
	})
	return &p.plan.links[len(p.plan.links)-1]
}

// called is what a driver is called that the configuration gives no name: that of the driver,
// or of the artefact's file.
func called(at *config.Place) string {
	if at.Driver != "" {
		return at.Driver
	}
	_, location := at.Artefact()
	base := filepath.Base(location)
	return strings.TrimSuffix(base, filepath.Ext(base))
}

// free is a name, numbered from its second link on.
func (p *Plan) free(name string) string {
	free := name
	for n := 2; slices.ContainsFunc(p.links, func(l planned) bool { return l.name == free }); n++ {
		free = fmt.Sprintf("%s-%d", name, n)
	}
	return free
}

// same reports whether a driver that was opened for l can go on serving m.
func (l *planned) same(m *planned) bool {
	return l.description.Capabilities&auth.Rereads == 0 && l.name == m.name && l.origin == m.origin && l.description.Name == m.description.Name && l.timeout == m.timeout && l.cache == m.cache &&
		l.yields == m.yields && slices.Equal(l.locals, m.locals) && slices.Equal(l.users, m.users) && l.scope.equal(m.scope) && l.grant == m.grant && sameTree(l.raw, m.raw)
}
