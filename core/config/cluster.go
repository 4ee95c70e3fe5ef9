package config

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// Cluster says how the servers of a cluster reach each other.
type Cluster struct {
	Name string
	// Host and Port of the route listener; Port 0 is off, -1 any free port.
	Host string
	Port int64
	// Routes are the URLs of other servers.
	Routes        []*url.URL
	Authorization *PeerAuthorization
	Permissions   *auth.Permissions
	TLS           *TLS
	Advertise     string
	// NoAdvertise does not tell clients about other servers.
	NoAdvertise    bool
	ConnectRetries int64
	ConnectBackoff bool
	// PoolSize is the connections per server; -1 is a single one as of old.
	PoolSize int64
	// Accounts with a connection of their own.
	Accounts    []string
	Compression Compression
	// PingInterval, PingMax, WriteDeadline and WriteTimeout are zero for those of
	// clients.
	PingInterval  time.Duration
	PingMax       int64
	WriteDeadline time.Duration
	WriteTimeout  WriteTimeout
}

// PeerAuthorization is what another server has to show.
type PeerAuthorization struct {
	User     string
	Password string
	Timeout  time.Duration
	// Permissions of routes, deprecated in this place.
	Permissions *auth.Permissions
}

// maxRoutePing is the longest interval of pings between servers of a cluster.
const maxRoutePing = 30 * time.Second

var clusterSchema = option.NewSchema([]option.Binding[*Cluster]{
	option.Into(option.Text("name").
		Reloaded("Cluster name updated to %v").
		Flag(groupCluster, "name", "cluster_name").
		Check(noBlanks("cluster name cannot contain spaces")).
		Check(func(n *option.Node, name string) {
			if name == "_" {
				n.Errorf("cluster name is reserved")
			}
		}).
		Doc("Cluster name; generated if not set."),
		func(c *Cluster) *string { return &c.Name }),
	option.Through(option.Listen("listen").
		Refused("cluster host").
		Doc("Listen address for routes."),
		func(c *Cluster, a option.Address) { listenOn(&c.Host, &c.Port, a) }),
	option.Into(option.Text("host").Alias("net").Fallback("0.0.0.0").
		Refused("cluster host").
		Doc("Listen host for routes."),
		func(c *Cluster) *string { return &c.Host }),
	option.Into(option.Number("port").
		Refused("cluster port").
		Doc("Listen port for routes; 0 disables, -1 picks a free port."),
		func(c *Cluster) *int64 { return &c.Port }),
	option.Into(option.Custom("routes", option.TypeTexts, func(n *option.Node) []*url.URL {
		return readURLs(n, "route")
	}).
		ShowAs(showURLs).
		Reloaded("Reloaded: cluster routes").
		Doc("URLs of other servers of the cluster."),
		func(c *Cluster) *[]*url.URL { return &c.Routes }),
	option.Into(peerAuthorization("Cluster", clusterAuthorizationRows).
		Doc("Credentials required of routes."),
		func(c *Cluster) **PeerAuthorization { return &c.Authorization }),
	option.Into(auth.PermissionsOption("permissions").
		Check(staticOnly).
		Doc("Import and export permissions of routes."),
		func(c *Cluster) **auth.Permissions { return &c.Permissions }),
	option.Into(option.Struct("tls", peerTLS).
		Doc("TLS for routes; client certificates are always required."),
		func(c *Cluster) **TLS { return &c.TLS }),
	option.Into(option.Text("cluster_advertise").Alias("advertise").
		Flag(groupCluster, "host[:port]", "cluster_advertise").
		Doc("Address advertised to other servers instead of host and port."),
		func(c *Cluster) *string { return &c.Advertise }),
	option.Into(option.Switch("no_advertise").
		Flag(groupCluster, "", "no_advertise").
		Doc("Do not advertise other servers to clients."),
		func(c *Cluster) *bool { return &c.NoAdvertise }),
	option.Into(option.Number("connect_retries").
		Flag(groupCluster, "number", "connect_retries").
		Doc("Connection attempts for a discovered route."),
		func(c *Cluster) *int64 { return &c.ConnectRetries }),
	option.Into(option.Switch("connect_backoff").
		Doc("Back off between attempts, up to 30s."),
		func(c *Cluster) *bool { return &c.ConnectBackoff }),
	option.Into(option.Number("pool_size").Fallback(3).
		Doc("Route pool size per server; -1 disables pooling."),
		func(c *Cluster) *int64 { return &c.PoolSize }),
	option.Into(option.TextOrList("accounts").
		Otherwise("error parsing accounts: unsupported type {type}").
		Doc("Accounts that get a dedicated route."),
		func(c *Cluster) *[]string { return &c.Accounts }),
	option.Into(compressionOption(CompressionFast).Default(Compression{Mode: CompressionAccept}),
		func(c *Cluster) *Compression { return &c.Compression }),
	option.Into(option.DurationOrSeconds("ping_interval").
		Check(func(n *option.Node, d time.Duration) {
			if d > maxRoutePing {
				n.Warnf("Cluster 'ping_interval' will reset to %v which is the max for routes", maxRoutePing)
			}
		}).
		Doc("Ping interval of routes, at most 30s; default: that of clients."),
		func(c *Cluster) *time.Duration { return &c.PingInterval }),
	option.Into(option.Number("ping_max").
		Doc("Unanswered pings before a route is closed; default: that of clients."),
		func(c *Cluster) *int64 { return &c.PingMax }),
	option.Into(option.DurationOrSeconds("write_deadline").
		Doc("Write deadline of routes; default: that of clients."),
		func(c *Cluster) *time.Duration { return &c.WriteDeadline }),
	option.Into(writeTimeout(),
		func(c *Cluster) *WriteTimeout { return &c.WriteTimeout }),
}).Check(func(c *Cluster, n *option.Node) {
	c.PingInterval = min(c.PingInterval, maxRoutePing)
	if c.Authorization != nil && c.Permissions == nil {
		c.Permissions = c.Authorization.Permissions
	}
})

func staticOnly(n *option.Node, p *auth.Permissions) {
	if p == nil {
		return
	}
	if p.Responses != nil {
		n.Errorf("Cluster permissions do not support dynamic responses")
	}
	if p.Rights != nil {
		n.Errorf("Cluster permissions do not support streams, kv or objects: give those rights to users")
	}
	for _, s := range []auth.Subjects{p.Publish, p.Subscribe} {
		if s.AllowTopics != nil || s.DenyTopics != nil || s.Authorize != nil {
			n.Errorf("Cluster permissions do not support allow_topics, deny_topics or authorize: use allow and deny")
		}
	}
}

var clusterAuthorizationRows = []option.Binding[*PeerAuthorization]{
	option.Into(auth.PermissionsOption("permissions").
		Deprecated(`setting "permissions" within cluster authorization block is deprecated`).
		Check(staticOnly).
		Doc("Deprecated: set permissions in the cluster block."),
		func(a *PeerAuthorization) **auth.Permissions { return &a.Permissions }),
}

// peerAuthorization makes the authorization option of a block about other
// servers; title is how messages call the block.
func peerAuthorization(title string, more []option.Binding[*PeerAuthorization]) *option.Of[*PeerAuthorization] {
	refuse := func(name, what string, aliases ...string) option.Binding[*PeerAuthorization] {
		return option.Through(option.Custom(name, "not supported", func(n *option.Node) any {
			n.Errorf("%s authorization does not %s", title, what)
			return nil
		}).Alias(aliases...), func(*PeerAuthorization, any) {})
	}
	return option.Struct("authorization", option.NewSchema([]option.Binding[*PeerAuthorization]{
		option.Into(option.Text("user").Alias("username").
			Doc("User name required of the other server."),
			func(a *PeerAuthorization) *string { return &a.User }),
		option.Into(option.Text("password").Alias("pass").Secret().
			Doc("Password required of the other server."),
			func(a *PeerAuthorization) *string { return &a.Password }),
		option.Into(authTimeout("authorization"),
			func(a *PeerAuthorization) *time.Duration { return &a.Timeout }),
		refuse("users", "allow multiple users"),
		refuse("token", "support tokens"),
		refuse("auth_callout", "support callouts", "auth_hook"),
	}, more))
}

// readURLs reads a list of URLs and drops duplicates with a warning; what names
// the kind of URL in messages.
func readURLs(n *option.Node, what string) []*url.URL {
	entries := []*option.Node{n}
	if n.Kind() == option.List {
		entries = n.Items()
	}
	urls := make([]*url.URL, 0, len(entries))
	seen := make(map[string]bool)
	for _, entry := range entries {
		u, err := redact.ParseURL(entry.String())
		if entry.Kind() == option.String && errors.Is(err, redact.ErrLacksAt) {
			entry.Errorf("error parsing %s url [%q]: %v", what, redact.URL(entry.String()), redact.ErrLacksAt)
			continue
		}
		if entry.Kind() != option.String || err != nil {
			entry.Errorf("error parsing %s url [%q]", what, redact.URL(entry.String()))
			continue
		}
		if seen[u.String()] {
			entry.Key = redact.URL(u.String())
			entry.Misuse("Duplicate %s entry detected", what)
			continue
		}
		seen[u.String()] = true
		urls = append(urls, u)
	}
	return urls
}

// showURLs renders URLs without their secrets.
func showURLs(urls []*url.URL) string {
	shown := make([]string, len(urls))
	for i, u := range urls {
		shown[i] = redact.URL(u.String())
	}
	return "[" + strings.Join(shown, " ") + "]"
}
