package mqtt

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/server"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
	"github.com/trellismq/trellis/sdk/auth"
)

// Defaults for options that are zero.
const (
	mqttTLSTimeout      = 2 * time.Second
	mqttConnectTimeout  = 10 * time.Second
	mqttResponseTimeout = time.Minute
	mqttReceiveMaximum  = 1024
)

const (
	maxMQTTReplicas = 3
	// peerLineReserve is the part of a line between servers that is left for other fields than the subjects, in bytes.
	peerLineReserve = 1024
	// maxLinkedShareName is the part of that reserve, in bytes, for the queue group of a shared subscription.
	maxLinkedShareName = 512
)

func mqttHost(c *config.MQTT) string { return cmp.Or(c.Host, "0.0.0.0") }

func isStandalone(o *config.Options) bool {
	return !configured.Routes(o) && !configured.Gateways(o) && o.LeafNodes == nil
}

// validate refuses MQTT options that the server cannot run with.
func validate(o, _ *config.Options) error {
	if !configured.MQTT(o) {
		return nil
	}
	c, connected := o.MQTT, configured.Routes(o) || configured.Gateways(o)
	switch t := c.TLS; {
	case connected && o.Identity.Name == "":
		return errors.New("mqtt requires server name to be explicitly set")
	case !connected && o.LeafNodes == nil && (o.JetStream == nil || !o.JetStream.Enabled):
		return errors.New("mqtt requires JetStream to be enabled if running in standalone mode")
	case c.AckWait < 0:
		return errors.New("mqtt: ack wait must be a positive value")
	case c.JSAPITimeout < 0:
		return errors.New("mqtt: JS API timeout must be a positive value")
	case t != nil && t.Store.Name == "" && len(t.Certificates) == 0:
		return errors.New("the tls block of mqtt needs cert_file and key_file")
	}
	return configured.ValidateListenerLogin(o, "mqtt", c.Authorization, c.NoAuthUser)
}

func mqttSettings(o *config.Options) server.Settings {
	c := o.MQTT
	s := server.Settings{
		ConnectTimeout: cmp.Or(c.ConnectTimeout, mqttConnectTimeout), MaxSubject: 2 * topic.MaxLength,
		MaxShareName: topic.MaxLength,
		RejectQoS2:   c.RejectQoS2Publish, DowngradeQoS2: c.DowngradeQoS2Subscribe, StrictClientID: c.StrictClientID,
		ShareLevel4: c.ShareLevel4, GenericSubackFailure: c.SubackGenericFailure,
		MaxSessionExpiry: uint32(min(wholeSeconds(c.MaxSessionExpiry), math.MaxUint32)),
		MaxKeepAlive:     uint16(min(wholeSeconds(c.MaxKeepAlive), math.MaxUint16)),
		ReceiveMaximum:   uint16(cmp.Or(c.ReceiveMaximum, mqttReceiveMaximum)),
		InboundAliases:   uint16(c.TopicAliasMaximum), OutboundAliases: uint16(c.ServerTopicAliasMaximum),
	}
	if c.ResponseBridge {
		s.ResponseTimeout = cmp.Or(c.ResponseTimeout, mqttResponseTimeout)
	}
	if !isStandalone(o) {
		line := configured.PeerControlLine(o)
		s.MaxSubject = max(line-peerLineReserve, line/2)
		s.MaxShareName = maxLinkedShareName
	}
	return s
}

// wholeSeconds rounds up, so that a short limit does not become none.
func wholeSeconds(d time.Duration) int64 { return int64(math.Ceil(d.Seconds())) }

func mqttStateSettings(o *config.Options) state.Settings {
	c := o.MQTT
	return state.Settings{
		AckWait: c.AckWait, APITimeout: c.JSAPITimeout, MaxAckPending: int(c.MaxAckPending),
		StreamReplicas: int(c.Replicas), ConsumerMemoryStorage: c.ConsumerMemoryStorage,
		ConsumerInactiveThreshold: c.ConsumerInactiveThreshold, RejectQoS2: c.RejectQoS2Publish,
		MaxSessionExpiry: mqttSettings(o).MaxSessionExpiry, Allows: mayPublish(o),
	}
}

// configuredName returns the name that the configuration gives the cluster, or else the server. It may be empty.
func configuredName(o *config.Options) string {
	if configured.Routes(o) {
		return o.Cluster.Name
	}
	return o.Identity.Name
}

// mqttReplicas returns the number of addresses behind the configured routes, from 1 to 3.
func mqttReplicas(network hostnet.Network, o *config.Options) int {
	if !configured.Routes(o) || o.JetStream == nil || !o.JetStream.Enabled {
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	n := 0
	for _, route := range o.Cluster.Routes {
		addresses, _ := network.LookupHost(ctx, route.Hostname())
		n += max(len(addresses), 1)
	}
	return min(max(n, 1), maxMQTTReplicas)
}

// mayStillRetain returns a function that reports whether a user's retained message survives a reload. It does unless
// the reload removes that user from the configuration, or takes away the permission for the subject. If that is "",
// the subject is unknown.
func mayStillRetain(old, next *config.Options) func(accountName, user, subject string) bool {
	before, after := listedUsers(old), listedUsers(next)
	return func(accountName, user, subject string) bool {
		previous, was := before[userKey{accountName, user}]
		current, is := after[userKey{accountName, user}]
		switch {
		case !is:
			return !was
		case subject == "", current == nil, current.CanPublish([]byte(subject)):
			return true
		}
		// If the user lacked the permission before too, something else has let the message in: for example, it was a
		// response, or an earlier release has not marked it as renamed.
		return previous != nil && !previous.CanPublish([]byte(subject))
	}
}

// mayPublish returns a function that reports whether the configuration has a user who may publish on a subject.
func mayPublish(o *config.Options) func(accountName, user, subject string) bool {
	users := sync.OnceValue(func() map[userKey]*account.Permissions { return listedUsers(o) })
	return func(accountName, user, subject string) bool {
		p, listed := users()[userKey{accountName, user}]
		return listed && (p == nil || p.CanPublish([]byte(subject)))
	}
}

type userKey struct{ account, user string }

// listedUsers returns the permissions of the configuration's named users. They are nil for one who has none.
func listedUsers(o *config.Options) map[userKey]*account.Permissions {
	users := make(map[userKey]*account.Permissions)
	var compiler account.Compiler
	for a, u := range o.AccountUsers() {
		if u.Name != "" {
			users[userKey{a, u.Name}], _ = compiler.Compile(widestRights(u)) // the authenticator has checked them
		}
	}
	return users
}

// widestRights returns the most that a connection of a user may publish, with any client ID and any decisions of an
// authorizer. Neither is known without the connection, and a stored message must not be deleted on a guess.
func widestRights(u *config.User) *auth.Permissions {
	if u.Permissions == nil {
		return nil
	}
	own := u.Permissions.Publish
	if own.AllowTopics == nil && own.DenyTopics == nil && own.Authorize == nil &&
		u.Permissions.Subscribe.AllowTopics == nil && u.Permissions.Subscribe.DenyTopics == nil {
		return u.Permissions
	}
	hasClientID := func(text string) bool { return strings.Contains(text, "{{client_id()}}") }
	widest := &auth.Permissions{Publish: auth.Subjects{
		Allow: append(slices.Clip(own.Allow), own.Authorize...), Deny: own.Deny,
		DenyTopics: slices.DeleteFunc(slices.Clone(own.DenyTopics), hasClientID),
	}}
	for _, filter := range own.AllowTopics {
		levels := strings.Split(filter, "/")
		for i, level := range levels {
			if hasClientID(level) {
				levels[i] = "+"
			}
		}
		if levels[0] == "+" && filter[0] == '$' { // a leading wildcard would not cover what the placeholder gives
			widest.Publish.Allow = append(widest.Publish.Allow, ">")
		}
		widest.Publish.AllowTopics = append(widest.Publish.AllowTopics, strings.Join(levels, "/"))
	}
	resolved, err := widest.ResolveTopics(u.Name, "")
	if err != nil { // the user cannot log in, and unresolved placeholders permit nothing
		return widest
	}
	return resolved
}
