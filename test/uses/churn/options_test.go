//go:build integration

package churn

import (
	"slices"
	"strings"
	"time"
)

// block is a place in the configuration file.
type block uint8

const (
	atTop block = iota
	inCluster
	inGateway
	inLeafnodes
	inRemote
	inAccounts
	inTenant
	inLeafUser // the tenant's
)

// option is an option that a reload can change, without an effect on the subjects of the flows.
type option struct {
	block  block
	name   string
	values string // separated by "|"; an empty one leaves the option out
}

func (o option) choices() []string { return strings.Split(o.values, "|") }

func (o option) String() string { return o.name }

var (
	poolSize          = option{inCluster, "pool_size", "|1|2|5|-1"}
	dedicatedAccounts = option{inCluster, "accounts", "|[B]|[A]|[B, X]"}
	routeCompression  = option{inCluster, "compression", "|off|s2_fast|s2_better"}
)

// The server fills in $DIR, and the certificates $FIRST and $SECOND.
const certificates = "{$FIRST}|{$SECOND}"

// fixedTLS are the blocks of which a seed has all or none. A reload that adds one to the cluster must close its routes,
// which are not encrypted.
var fixedTLS = []option{
	{inCluster, "tls", certificates},
	{inGateway, "tls", certificates},
	{inLeafnodes, "tls", certificates},
	{inRemote, "tls", certificates},
}

// subsystemOptions start, stop or replace a part of the server.
var subsystemOptions = append([]option{
	{atTop, "tls", "|" + certificates},
	{atTop, "jetstream", `|{store_dir: "$DIR", max_mem: 1MB}`},
	{inTenant, "jetstream", "|enabled|{max_streams: 5}"},
	{atTop, "transforms", `|[{name: a, driver: identity, on: publish, subjects: [other, "news.*"]}]` +
		`|[{name: a, driver: identity, on: deliver, subjects: ["jobs.*", "work.*", ask]}]` +
		`|[{name: b, driver: identity, on: [import, export], subjects: ["feed.*", service]}]`},
	{inLeafUser, "permissions", `|{subscribe: {deny: other}}|{subscribe: ["jobs.>", "other"]}`},
}, fixedTLS...)

var options = append([]option{
	poolSize,
	dedicatedAccounts,
	routeCompression,
	{inCluster, "permissions", "|{import: {deny: other}}|{export: {deny: other}}"},
	{inCluster, "no_advertise", "|true"},
	{inCluster, "connect_retries", "|5"},
	{inCluster, "connect_backoff", "|true"},
	{inCluster, "ping_interval", `|"1s"`},
	{inCluster, "ping_max", "|5"},
	{inCluster, "write_deadline", `|"5s"`},
	{inCluster, "write_timeout", "|close"},
	{inLeafnodes, "compression", "|s2_fast|s2_better"},
	{inRemote, "compression", "|s2_fast|s2_better"},
	{inRemote, "first_info_timeout", `|"5s"`},
	{inRemote, "no_randomize", "|true"},
	{inAccounts, "Y", "|{}|{imports: [{stream: {account: X, subject: \"feed.*\"}}]}"},
	{inTenant, "imports", `|[{stream: {account: X, subject: "feed.*"}, prefix: other}]`},
	{inTenant, "exports", "|[{stream: other}]"},
	{inTenant, "mappings", "|{other: another}"},
	{inTenant, "limits", "|{max_connections: 1000}|{max_subscriptions: 10000}|{max_payload: 4096}"},
	{inTenant, "msg_trace", "|{dest: traces}"},
	{atTop, "server_tags", "|[a]"},
	{atTop, "server_metadata", "|{a: b}"},
	{atTop, "client_advertise", `|"example.com:4222"`},
	{atTop, "max_connections", "|1000"},
	{atTop, "max_control_line", "|8192"},
	{atTop, "max_payload", "|64KB|2MB"},
	{atTop, "ping_interval", `|"1s"`},
	{atTop, "ping_max", "|5"},
	{atTop, "write_deadline", `|"5s"`},
	{atTop, "no_fast_producer_stall", "|true"},
	{atTop, "authorization", `|{timeout: "5s"}`},
	{atTop, "debug", "|true"},
	{atTop, "trace", "|true"},
}, subsystemOptions...)

// reloadOption gives the servers of a site the same value: all at once, or one after another as in a rollout.
func (w *world) reloadOption(st *site, o option) {
	value := oneOf(w.random, o.choices()...)
	pause := oneOf(w.random, 0, 0, time.Millisecond, 20*time.Millisecond)
	if slices.Contains(fixedTLS, o) && st.servers[0].values[o] == "" {
		return
	}
	for _, s := range st.servers {
		if s.values[o] == value || o.block == inCluster && s.Settings.Standalone {
			continue
		}
		w.note("%s reloads %s: %s", s.Name, o.name, value)
		s.values[o] = value
		s.configure()
		s.Reload()
		time.Sleep(pause)
	}
}

// reloadRoutes changes an option that makes the servers replace their routes. The next step may interrupt that.
func (w *world) reloadRoutes(st *site) {
	w.reloadOption(st, oneOf(w.random, poolSize, dedicatedAccounts, routeCompression))
	time.Sleep(oneOf(w.random, 0, settle, 4*settle))
}
