package host

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/option"
)

// Plan is the validated authenticator chain of a configuration. Nothing in it is open. It is immutable.
type Plan struct {
	links []planned
}

// planned is one link of the chain of authenticators.
type planned struct {
	authDriver
	name     string // the link's name, unique in the chain
	origin   string // identifies the plugin; empty for a compiled-in driver
	pos      option.Position
	raw      *option.Value // the value that settings was parsed from
	settings *option.Settings
	linkOptions
}

// linkOptions are the options of a link that the host applies, as opposed to the driver's settings.
type linkOptions struct {
	users          userPatterns
	scope          scope
	grant          grant
	grants         *config.Grants // host services; nil for none
	timeout        time.Duration  // 0 means that only the attempt's deadline applies
	cache          time.Duration  // how long results are cached; 0 disables caching
	recheck        time.Duration  // how often live connections are re-authenticated; 0 means never
	grace          time.Duration  // how long live connections outlast a failure; 0 means the default
	maxCalls       int64          // limits concurrent calls; 0 means no limit
	maxAnswers     int64          // limits the answers that a connection remembers; 0 means the default
	locals         []string       // see localUsers; set only for the compiled-in driver that serves them
	servesUsers    bool           // the settings are the configured users
	allowsFallback bool           // if the link fails, a later one may still accept local users
}

// Plan determines which authenticators the configuration needs, and validates their settings. It opens nothing. The
// error is an *option.InvalidError that lists all problems.
//
// Without an explicit chain, the users of the authorization and accounts blocks are served by the standard driver for
// their kind. In an explicit chain they become the settings of the first link that has no settings of its own and
// either uses that driver or is a plugin configured to serve in its place. A plugin does not get passwords just by
// calling itself "userpass".
func (r *Plugins) Plan(o *config.Options) (*Plan, error) {
	p := planner{drivers: r, requirements: requirements(o), plan: new(Plan)}
	if len(o.Auth) == 0 {
		for _, n := range implicitChain(p.requirements) {
			p.add(n.driver, &config.Place{Driver: n.driver, Pos: n.pos},
				n.settings, linkOptions{grant: n.grant})
		}
	} else {
		p.explicit(o)
		p.checkGrantedAccounts(o)
	}
	p.checkAuthorizeLists(o)
	if err := p.report.Err(); err != nil {
		return nil, err
	}
	return p.plan, nil
}

type planner struct {
	drivers      *Plugins
	requirements []requirement
	plan         *Plan
	report       option.Report
}

func (p *planner) explicit(o *config.Options) {
	templates := templateNamesOf(o)
	for _, entry := range o.Auth {
		settings := entry.Config
		l := linkOptions{
			users: entry.Users, scope: scope{only: entry.Accounts, except: systemAccount(o), templateNames: templates},
			timeout: entry.Timeout, cache: entry.Cache, recheck: entry.Recheck, maxCalls: entry.MaxCalls,
		}
		l.grants = entry.Grants
		l.maxAnswers = entry.MaxAnswers
		l.grace = entry.Grace
		l.allowsFallback = entry.Serves == "" && len(entry.Users) == 0
		if settings == nil {
			part := cmp.Or(entry.Driver, entry.Serves)
			if i := slices.IndexFunc(p.requirements, func(n requirement) bool { return n.driver == part }); i >= 0 {
				// The configuration already assigns these users to their accounts.
				settings = p.requirements[i].settings
				l.servesUsers = true
				l.scope.except = ""
				l.allowsFallback = false
				l.grant = p.requirements[i].grant
				p.requirements = slices.Delete(p.requirements, i, i+1)
				if entry.Driver == userpassDriver {
					l.locals = localUsers(o)
				}
			} else {
				settings = settingsBuilder{entry.Pos}.block()
			}
		}
		added := p.add(cmp.Or(entry.Serves, defaultName(&entry.Place)), &entry.Place, settings, l)
		switch {
		case added == nil:
		case added.onlyAuthorizes():
			p.refuseLoginOptions(added, entry.Written)
		case l.cache > 0 && len(added.description.CacheKey) == 0:
			p.report.Errorf(entry.Written.PosOf("cache"),
				"results of the authenticator %q cannot be cached: it declares no cache key", added.name)
		}
		if added != nil && l.maxAnswers > 0 && !added.authorizes() {
			p.report.Errorf(entry.Written.PosOf("max_answers"),
				`"max_answers" applies to decisions on subjects, which the entry %q does not make`, added.name)
		}
		p.countEveryAttempt(added, entry.Written)
	}
	for _, n := range p.requirements {
		if n.unused {
			continue
		}
		p.report.Errorf(n.pos, "%s need the authenticator driver %q, which is missing from \"auth\": "+
			"add an entry with %s", n.what, n.driver, snippet.For(n.pos.File).Format(snippet.Set("driver", n.driver)))
	}
}

// add appends a link and returns it. If the driver is not found, it reports that and returns nil.
func (p *planner) add(name string, at *config.Place, settings *option.Value, l linkOptions) *planned {
	name = p.plan.uniqueName(name)
	known, origin := p.drivers.authenticator(at, name, &p.report)
	if known.driver == nil {
		return nil
	}
	p.plan.links = append(p.plan.links, planned{
		authDriver:  known,
		name:        name,
		origin:      origin,
		pos:         at.Pos,
		raw:         settings,
		settings:    known.description.Options.Read(option.NewNode("config", at.Pos, settings, &p.report)),
		linkOptions: l,
	})
	link := &p.plan.links[len(p.plan.links)-1]
	pluginsettings.Check(origin, link.settings, &p.report)
	return link
}

// defaultName returns the name of a link that has none configured: the driver's name, or the artefact's file name
// without its extension.
func defaultName(at *config.Place) string {
	if at.Driver != "" {
		return at.Driver
	}
	_, location := at.Artefact()
	base := filepath.Base(location)
	return strings.TrimSuffix(base, filepath.Ext(base))
}

// uniqueName returns name, with a numeric suffix if a link already has it.
func (p *Plan) uniqueName(name string) string {
	unique := name
	for n := 2; slices.ContainsFunc(p.links, func(l planned) bool { return l.name == unique }); n++ {
		unique = fmt.Sprintf("%s-%d", name, n)
	}
	return unique
}

// same reports whether two links have the same driver, settings and options.
func (l *planned) same(m *planned) bool {
	return l.name == m.name && l.origin == m.origin && l.description.Name == m.description.Name &&
		l.timeout == m.timeout && l.cache == m.cache && l.recheck == m.recheck && l.maxCalls == m.maxCalls &&
		l.allowsFallback == m.allowsFallback && slices.Equal(l.locals, m.locals) && slices.Equal(l.users, m.users) &&
		reflect.DeepEqual(l.grants, m.grants) && l.grace == m.grace && l.maxAnswers == m.maxAnswers &&
		l.scope.equal(m.scope) && l.grant == m.grant && sameSettings(l.raw, m.raw)
}
