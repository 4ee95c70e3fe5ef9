package node

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/mqtt"
	"github.com/trellismq/trellis/internal/mqtt/state"
	"github.com/trellismq/trellis/internal/mqtt/topic"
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

func mqttEnabled(o *config.Options) bool { return o.MQTT != nil && o.MQTT.Port != 0 }

func mqttHost(c *config.MQTT) string { return cmp.Or(c.Host, "0.0.0.0") }

func isClustered(o *config.Options) bool { return o.Cluster != nil && o.Cluster.Port != 0 }

func isStandalone(o *config.Options) bool {
	return !isClustered(o) && !hasGateways(o) && o.LeafNodes == nil
}

// validateMQTT refuses MQTT options that the server cannot run with.
func validateMQTT(o *config.Options) error {
	if !mqttEnabled(o) {
		return nil
	}
	c, connected := o.MQTT, isClustered(o) || hasGateways(o)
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
	return validateListenerLogin(o, "mqtt", c.Authorization, c.NoAuthUser)
}

func mqttSettings(o *config.Options) mqtt.Settings {
	c := o.MQTT
	s := mqtt.Settings{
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
		line := routeLineFactor * int(cmp.Or(o.Limits.MaxControlLine, defaultControlLine))
		s.MaxSubject = max(line-peerLineReserve, line/2)
		s.MaxShareName = maxLinkedShareName
	}
	return s
}

// wholeSeconds rounds up, so that a short limit does not become none.
func wholeSeconds(d time.Duration) int64 { return int64(math.Ceil(d.Seconds())) }

func mqttStateSettings(c *config.MQTT) state.Settings {
	return state.Settings{
		AckWait: c.AckWait, APITimeout: c.JSAPITimeout, MaxAckPending: int(c.MaxAckPending),
		StreamReplicas: int(c.Replicas), ConsumerMemoryStorage: c.ConsumerMemoryStorage,
		ConsumerInactiveThreshold: c.ConsumerInactiveThreshold, RejectQoS2: c.RejectQoS2Publish,
	}
}

// mqttReplicas returns the number of addresses behind the configured routes, from 1 to 3.
func mqttReplicas(network hostnet.Network, o *config.Options) int {
	if !isClustered(o) || o.JetStream == nil || !o.JetStream.Enabled {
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
// the reload removes that user from the configuration, or the user may not publish on its subject.
func mayStillRetain(old, next *config.Options) func(accountName, user, subject string) bool {
	type key struct{ account, user string }
	removed, permitted := make(map[key]bool), make(map[key]*account.Permissions)
	for a, u := range old.AccountUsers() {
		removed[key{a, u.Name}] = u.Name != ""
	}
	var compiler account.Compiler
	for a, u := range next.AccountUsers() {
		delete(removed, key{a, u.Name})
		if u.Name != "" && u.Permissions != nil {
			permitted[key{a, u.Name}], _ = compiler.Compile(u.Permissions) // the authenticator has accepted them
		}
	}
	return func(accountName, user, subject string) bool {
		p := permitted[key{accountName, user}]
		return !removed[key{accountName, user}] && (p == nil || p.CanPublish([]byte(subject)))
	}
}
