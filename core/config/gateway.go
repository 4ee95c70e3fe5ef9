package config

import (
	"net/url"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Gateway says how clusters reach each other.
type Gateway struct {
	// Name of this server's cluster among the gateways.
	Name string
	// Host and Port of the listener; -1 is any free port.
	Host           string
	Port           int64
	Authorization  *PeerAuthorization
	TLS            *TLS
	Advertise      string
	ConnectRetries int64
	ConnectBackoff bool
	// RejectUnknown refuses clusters that are not listed.
	RejectUnknown bool
	WriteDeadline time.Duration
	WriteTimeout  WriteTimeout
	Remotes       []*RemoteGateway
	// PingInterval and PingMax are zero for those of clients.
	PingInterval time.Duration
	PingMax      int64
}

// maxGatewayPing is the longest interval of pings between clusters.
const maxGatewayPing = 15 * time.Second

// RemoteGateway is another cluster.
type RemoteGateway struct {
	Name string
	URLs []*url.URL
	// TLS is nil for that of the gateway block.
	TLS *TLS
}

// String identifies the cluster without showing passwords.
func (r *RemoteGateway) String() string { return r.Name + " " + showURLs(r.URLs) }

var gatewaySchema = option.NewSchema([]option.Binding[*Gateway]{
	option.Into(option.Text("name").
		Check(noBlanks("gateway name cannot contain spaces")).
		Doc("Name of this server's cluster."),
		func(g *Gateway) *string { return &g.Name }),
	option.Through(option.Listen("listen").
		Doc("Listen address for gateways."),
		func(g *Gateway, a option.Address) { listenOn(&g.Host, &g.Port, a) }),
	option.Into(option.Text("host").Alias("net").Fallback("0.0.0.0").
		Doc("Listen host for gateways."),
		func(g *Gateway) *string { return &g.Host }),
	option.Into(option.Number("port").
		Doc("Listen port for gateways; -1 picks a free port."),
		func(g *Gateway) *int64 { return &g.Port }),
	option.Into(peerAuthorization("Gateway", nil).
		Doc("Credentials required of gateways."),
		func(g *Gateway) **PeerAuthorization { return &g.Authorization }),
	option.Into(option.Struct("tls", peerTLS).AlwaysReloads().Permanent("Gateway").
		Doc("TLS for gateways; client certificates are always required."),
		func(g *Gateway) **TLS { return &g.TLS }),
	option.Into(option.Text("advertise").
		Doc("Address advertised to other clusters instead of host and port."),
		func(g *Gateway) *string { return &g.Advertise }),
	option.Into(option.Number("connect_retries").
		Doc("Connection attempts for a discovered gateway."),
		func(g *Gateway) *int64 { return &g.ConnectRetries }),
	option.Into(option.Switch("connect_backoff").
		Doc("Back off between attempts, up to 30s."),
		func(g *Gateway) *bool { return &g.ConnectBackoff }),
	option.Into(option.Switch("reject_unknown_cluster").Alias("reject_unknown").
		Doc("Refuse clusters that are not listed."),
		func(g *Gateway) *bool { return &g.RejectUnknown }),
	option.Into(option.DurationOrSeconds("ping_interval").
		Check(func(n *option.Node, d time.Duration) {
			if d > maxGatewayPing {
				n.Warnf("Gateway 'ping_interval' will reset to %v which is the max for gateways", maxGatewayPing)
			}
		}).
		Doc("Ping interval of gateways, at most 15s; default: that of clients."),
		func(g *Gateway) *time.Duration { return &g.PingInterval }),
	option.Into(option.Number("ping_max").
		Doc("Unanswered pings before a gateway connection is closed; default: that of clients."),
		func(g *Gateway) *int64 { return &g.PingMax }),
	option.Into(option.DurationOrSeconds("write_deadline").
		Doc("Write deadline of gateways; default: that of clients."),
		func(g *Gateway) *time.Duration { return &g.WriteDeadline }),
	option.Into(writeTimeout(),
		func(g *Gateway) *WriteTimeout { return &g.WriteTimeout }),
	option.Into(option.Custom("gateways", option.TypeBlocks, readGateways).
		Fields(remoteGatewaySchema.Table()).
		Doc("Remote gateways."),
		func(g *Gateway) *[]*RemoteGateway { return &g.Remotes }),
})

var remoteGatewaySchema = option.NewSchema([]option.Binding[*RemoteGateway]{
	option.Into(option.Text("name").
		Doc("Name of the other cluster."),
		func(r *RemoteGateway) *string { return &r.Name }),
	option.Through(option.Custom("url", option.TypeText, readGatewayURLs).
		Doc("URL of a server of the other cluster."),
		func(r *RemoteGateway, urls []*url.URL) { r.URLs = append(r.URLs, urls...) }),
	option.Through(option.Custom("urls", option.TypeTexts, readGatewayURLs).
		Doc("URLs of servers of the other cluster."),
		func(r *RemoteGateway, urls []*url.URL) { r.URLs = append(r.URLs, urls...) }),
	option.Into(option.Struct("tls", peerTLS).AlwaysReloads().
		Reloaded("Reloaded: tls = enabled").
		Doc("TLS for this remote; default: that of the gateway block."),
		func(r *RemoteGateway) **TLS { return &r.TLS }),
})

// diffRemoteGateways compares the lists of remotes entry by entry. It reports false unless they have the same names and
// URLs, so that only their tls blocks can differ.
func diffRemoteGateways(old, new *Gateway) (diffs []option.Difference, sameRemotes bool) {
	sameURL := func(a, b *url.URL) bool { return a.String() == b.String() }
	same := func(a, b *RemoteGateway) bool { return a.Name == b.Name && slices.EqualFunc(a.URLs, b.URLs, sameURL) }
	if old == nil || new == nil || !slices.EqualFunc(old.Remotes, new.Remotes, same) {
		return nil, false
	}
	for i := range old.Remotes {
		for _, d := range remoteGatewaySchema.Diff(old.Remotes[i], new.Remotes[i]) {
			d.Path = "gateway.gateways." + d.Path
			diffs = append(diffs, d)
		}
	}
	return diffs, true
}

func readGatewayURLs(n *option.Node) []*url.URL { return readURLs(n, "gateway") }

func readGateways(n *option.Node) []*RemoteGateway {
	if n.Kind() != option.List {
		n.Errorf("Expected gateways field to be an array, got %s", n.TypeName())
		return nil
	}
	return remoteGatewaySchema.List(n, func(item *option.Node) {
		item.Errorf("Expected gateway entry to be a map/struct, got %v", item)
	})
}
