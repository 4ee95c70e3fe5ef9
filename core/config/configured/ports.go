package configured

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// PublishedRoutePassword is the default route password of the container image, and of nats-server's.
const PublishedRoutePassword = "T0pS3cr3t"

// exposedPorts finds the ports that would undo the only protection of the client port: its loopback address, or its
// demand for certificates. A block that names its host has asked for those who can reach it.
func exposedPorts(o *config.Options) (found []Weakness) {
	var protection string
	switch {
	case !o.AdmitsAnyone() && o.System.NoAuthUser == "":
		return nil
	case isLoopback(o.Client.Host):
		protection = "listens only on " + o.Client.Host
	case verifies(o.Client.TLS) && !o.Client.AllowNonTLS:
		protection = "asks for a certificate"
	default:
		return nil
	}
	check := func(name, host string, isProtected bool, types ...auth.ConnectionType) {
		block := section(o, name)
		isOpen := !isProtected && admitsStrangers(o, types)
		if !isOpen || block == nil || namesHost(block) || !net.ParseIP(host).IsUnspecified() {
			return
		}
		syntax := snippet.For(block.Pos.File)
		found = append(found, Weakness{
			Pos: block.Pos, Name: name, IsRefused: true,
			Summary: "would admit anyone on the network, although the client port " + protection,
			Advice: fmt.Sprintf("Add %s to %s, or give it a login. To admit anyone, add %s.",
				syntax.Format(snippet.Set("host", "127.0.0.1")), syntax.Place(name),
				syntax.Format(snippet.Set("host", "0.0.0.0"))),
		})
	}
	if m := o.MQTT; MQTT(o) {
		needsCertificate := verifies(m.TLS) && !o.Client.AllowNonTLS
		check("mqtt", m.Host, hasOwnLogin(m.Authorization) || m.NoAuthUser != "" || needsCertificate, auth.MQTT)
	}
	if w := o.WebSocket; w != nil && w.Port != 0 {
		check("websocket", w.Host, hasOwnLogin(w.Authorization) || w.NoAuthUser != "" || verifies(w.TLS),
			auth.WebSocket, auth.MQTTWS, auth.LeafnodeWS)
	}
	if l := o.LeafNodes; l != nil && l.Port != 0 {
		check("leafnodes", l.Host, hasOwnUsers(l.Authorization) || verifies(l.TLS), auth.Leafnode)
	}
	return found
}

// admitsStrangers reports whether the user that stands for clients without credentials may use one of some types.
func admitsStrangers(o *config.Options, types []auth.ConnectionType) bool {
	for _, user := range o.AccountUsers() {
		if user.Name != "" && user.Name == o.System.NoAuthUser {
			return slices.ContainsFunc(types, user.AllowsType)
		}
	}
	return true
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func verifies(t *config.TLS) bool { return t != nil && (t.Verify || t.VerifyAndMap) }

func hasOwnLogin(a *config.FrontAuthorization) bool {
	return a != nil && (a.User != "" || a.Token != "")
}

// section returns the value of a top-level option as the file has it, or nil.
func section(o *config.Options, name string) *option.Value {
	if o.Written == nil {
		return nil
	}
	for _, field := range slices.Backward(o.Written.Written().Fields) {
		if known := config.Table().Lookup(field.Key); known != nil && known.Name == name {
			return field.Value
		}
	}
	return nil
}

func namesHost(block *option.Value) bool {
	if host := cmp.Or(member(block, "host"), member(block, "net")); host != nil && host.Text != "" {
		return true
	}
	listen := member(block, "listen")
	if listen == nil {
		return false
	}
	host, _, _ := net.SplitHostPort(listen.Text) // a port alone has none
	return host != ""
}

// ignoredListenerLogins finds the logins of single ports where something else decides for all ports.
func ignoredListenerLogins(o *config.Options) (found []Weakness) {
	check := func(name string, a *config.FrontAuthorization) {
		if hasOwnLogin(a) && ListenerLogin(o, a, "").Authenticate == nil {
			found = append(found, Weakness{
				Pos: o.Pos(name), Name: name + ".authorization", IsRefused: true,
				Summary: "has a user or token that would have no effect in operator mode or with an auth callout",
				Advice:  "Remove them, and restrict the port with the allowed_connection_types of its users.",
			})
		}
	}
	if o.WebSocket != nil && o.WebSocket.Port != 0 {
		check("websocket", o.WebSocket.Authorization)
	}
	if MQTT(o) {
		check("mqtt", o.MQTT.Authorization)
	}
	return found
}

// openPeerPorts finds the route and gateway ports through which a stranger gets past the login of clients.
func openPeerPorts(o *config.Options) (found []Weakness) {
	if o.AdmitsAnyone() {
		return nil
	}
	check := func(name string, a *config.PeerAuthorization, t *config.TLS) {
		hasLogin := a != nil && a.User != "" && a.Password != "" && a.Password != PublishedRoutePassword
		if !hasLogin && t == nil { // with TLS, a peer always needs a certificate
			found = append(found, Weakness{
				Pos: o.Pos(name), Name: name,
				Summary: "has a port without a login, although clients need one",
				Advice: "Anyone who reaches it can read and write all accounts. Give it an authorization with a " +
					"password of your own, or a tls block.",
			})
		}
	}
	if Routes(o) {
		check("cluster", o.Cluster.Authorization, o.Cluster.TLS)
	}
	if Gateways(o) {
		check("gateway", o.Gateway.Authorization, o.Gateway.TLS)
	}
	return found
}
