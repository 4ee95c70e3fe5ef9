//go:build integration

package mesh

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// chainStep renames a subject, leads to another server, or does both.
type chainStep string

const (
	viaService        chainStep = "service import"
	viaMappedService  chainStep = "service import and mapping"
	viaStream         chainStep = "stream import"
	viaRoute          chainStep = "route"
	viaGateway        chainStep = "gateway"
	viaHub            chainStep = "hub"
	viaHubMapping     chainStep = "hub's mapping"
	viaHubTransform   chainStep = "hub's transform"
	viaSpokeMapping   chainStep = "leaf's mapping"
	viaSpokeTransform chainStep = "leaf's transform"
)

var chainSteps = []chainStep{
	viaService, viaMappedService, viaStream, viaRoute, viaGateway,
	viaHub, viaHubMapping, viaHubTransform, viaSpokeMapping, viaSpokeTransform,
}

func (s chainStep) toService() bool { return s == viaService || s == viaMappedService }
func (s chainStep) toPeer() bool    { return s == viaRoute || s == viaGateway }
func (s chainStep) toHub() bool     { return s == viaHub || s == viaHubMapping || s == viaHubTransform }
func (s chainStep) toSpoke() bool   { return s == viaSpokeMapping || s == viaSpokeTransform }
func (s chainStep) overLeaf() bool  { return s.toHub() || s.toSpoke() }

// renameChain leads from "alias.>" to "$JS.>".
type renameChain []chainStep

func (c renameChain) String() string {
	var names []string
	for _, step := range c {
		names = append(names, string(step))
	}
	return strings.Join(names, ",")
}

// continuesWith reports whether a server passes a message on in this way after the chain.
func (c renameChain) continuesWith(next chainStep) bool {
	if next == viaGateway && !slices.ContainsFunc(c, chainStep.overLeaf) {
		return false // the sender's JetStream would need two whole clusters
	}
	if len(c) == 0 {
		return true
	}
	switch last := c[len(c)-1]; {
	case last == viaStream:
		afterPeer := len(c) > 1 && c[len(c)-2].toPeer()
		return next.toSpoke() || next.toHub() && !afterPeer
	case last.toPeer():
		return next == viaStream || next.toSpoke()
	case last.toService():
		return next != viaStream
	case last.toSpoke():
		return !next.toPeer()
	}
	return true
}

// lastRenaming returns the index of the step that yields "$JS.>", or -1 if there is none. No transform may.
func (c renameChain) lastRenaming() int {
	for i, step := range slices.Backward(c) {
		switch step {
		case viaRoute, viaGateway:
		case viaHub, viaHubTransform, viaSpokeTransform:
			return -1
		default:
			return i
		}
	}
	return -1
}

// extensions returns all complete chains that have up to n more steps.
func (c renameChain) extensions(n int) (all []renameChain) {
	if c.lastRenaming() >= 0 {
		all = append(all, c)
	}
	for _, next := range chainSteps {
		if n > 0 && c.continuesWith(next) {
			all = append(all, append(slices.Clone(c), next).extensions(n-1)...)
		}
	}
	return all
}

// chainAccount is the configuration of an account. Its user has the same name.
type chainAccount struct{ name, users, exports, imports, mappings string }

// chainSite is a server, or two with the same configuration. A chain enters at the first and leaves at the last.
type chainSite struct {
	servers    []*member
	accounts   []*chainAccount
	transforms string
}

func (s *chainSite) exit() (*member, *chainAccount) {
	return s.servers[len(s.servers)-1], s.accounts[len(s.accounts)-1]
}

// chainNetwork is the servers of a chain.
type chainNetwork struct {
	t         *testing.T
	cluster   *testcluster.Cluster
	sites     []*chainSite
	leafAddrs map[*member]string
	remotes   map[*member][]string
}

// startChain starts the servers. The chain begins in the account FIRST, which imports a service from OTHER.
func startChain(t *testing.T, chain renameChain) *chainNetwork {
	n := &chainNetwork{
		t: t, cluster: network(t, nil), leafAddrs: map[*member]string{}, remotes: map[*member][]string{},
	}
	n.addSite(&chainAccount{name: "OTHER", exports: "{service: imported}"}, &chainAccount{
		name: "FIRST", imports: "{service: {account: OTHER, subject: imported}}\n",
		users: `{user: reader, password: p, permissions: {publish: {deny: "alias.>"}}}
			{user: responder, password: p, permissions: {publish: {deny: ">"}, allow_responses: true}}`,
	})
	from := "alias.>"
	for i, step := range chain {
		to := fmt.Sprintf("step%d.>", i)
		if i == chain.lastRenaming() {
			to = "$JS.>"
		}
		if step.toPeer() || step == viaHub {
			to = from
		}
		n.addStep(step, &chainAccount{name: fmt.Sprint("A", i)}, from, to)
		from = to
	}
	for i, site := range n.sites {
		n.start(i, site)
	}
	return n
}

func (n *chainNetwork) last() *chainSite { return n.sites[len(n.sites)-1] }

func (n *chainNetwork) addSite(accounts ...*chainAccount) *member {
	s := n.cluster.Reserve()
	s.Settings.Standalone = true
	n.sites = append(n.sites, &chainSite{servers: []*member{s}, accounts: accounts})
	return s
}

func (n *chainNetwork) addStep(step chainStep, next *chainAccount, from, to string) {
	site := n.last()
	server, current := site.exit()
	switch {
	case step.toPeer():
		n.addPeer(step)
	case step.toHub():
		n.addLeafLink(server, current, n.addSite(next), next)
	case step.toSpoke():
		n.addLeafLink(n.addSite(next), next, server, current)
	default:
		site.accounts = append(site.accounts, next)
	}
	mapping := fmt.Sprintf("%q: %q", from, to)
	switch step {
	case viaService:
		next.exports += fmt.Sprintf("{service: %q}\n", to)
		current.imports += fmt.Sprintf("{service: {account: %s, subject: %q}, to: %q}\n", next.name, to, from)
	case viaMappedService:
		next.exports += fmt.Sprintf("{service: %q}\n", from)
		current.imports += fmt.Sprintf("{service: {account: %s, subject: %q}}\n", next.name, from)
		next.mappings = mapping
	case viaStream:
		current.exports += fmt.Sprintf("{stream: %q}\n", from)
		next.imports += fmt.Sprintf("{stream: {account: %s, subject: %q}, to: %q}\n", current.name, from, to)
	case viaHubMapping, viaSpokeMapping:
		next.mappings = mapping
	case viaHubTransform:
		n.last().transforms = onPublish(fmt.Sprintf(`subjects: %q, emit: %q, driver: rule
			config {rules: [{subject: "'%s' + subject.substring(%d)"}]}`, from, to, to[:len(to)-1], len(from)-1))
	case viaSpokeTransform:
		n.last().transforms = onPublish(fmt.Sprintf("subjects: %q, emit: %q, driver: mapping, config {mappings {%s}}",
			from, to, mapping))
	}
}

func (n *chainNetwork) addPeer(step chainStep) {
	site := n.last()
	site.servers = append(site.servers, n.cluster.Reserve())
	for i, s := range site.servers {
		s.Settings = settings{DynamicName: true}
		if step == viaRoute {
			s.Settings.Cluster = fmt.Sprint("name: site", len(n.sites))
			s.Settings.Routes = []string{site.servers[1-i].RouteURL()}
		} else {
			s.GatewayName = s.Name
			s.GatewayAddr = freeport.Addr(n.t)
		}
	}
	if step == viaGateway {
		site.servers[0].Settings.Gateways = []string{testcluster.Remote(site.servers[1])}
	}
}

func (n *chainNetwork) addLeafLink(spoke *member, local *chainAccount, hub *member, remote *chainAccount) {
	if n.leafAddrs[hub] == "" {
		n.leafAddrs[hub] = hub.ReserveLeafAddr()
	}
	n.remotes[spoke] = append(n.remotes[spoke],
		fmt.Sprintf(`{url: "nats://%s:p@%s", account: %s}`, remote.name, n.leafAddrs[hub], local.name))
}

// hasStreams reports whether a site runs JetStream.
func (n *chainNetwork) hasStreams(site *chainSite) bool {
	return site == n.sites[0] || site == n.last() && len(site.servers) == 1
}

func (n *chainNetwork) start(index int, site *chainSite) {
	var config strings.Builder
	enabled := ""
	if n.hasStreams(site) {
		enabled = "jetstream: enabled"
		fmt.Fprintf(&config, "jetstream {domain: site%d, strict: false}\n", index)
	}
	config.WriteString(site.transforms + "system_account: SYS\naccounts {\nSYS {}\n")
	for _, a := range site.accounts {
		fmt.Fprintf(&config, "%s {%s\nusers: [{user: %s, password: p}\n%s]\n", a.name, enabled, a.name, a.users)
		fmt.Fprintf(&config, "exports: [%s], imports: [%s], mappings {%s}}\n", a.exports, a.imports, a.mappings)
	}
	for _, s := range site.servers {
		s.Settings.Config = fmt.Sprintf("%s}\nserver_tags: %s\n", &config, s.Name) +
			leafBlock(n.leafAddrs[s], "", n.remotes[s]...)
		s.Start()
	}
}
