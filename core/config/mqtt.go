package config

import (
	"math"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// MQTT says how clients connect over MQTT.
type MQTT struct {
	// Host and Port of the listener; Port 0 is off, -1 any free port.
	Host          string
	Port          int64
	TLS           *TLS
	Authorization *FrontAuthorization
	NoAuthUser    string
	// AckWait is when an unacknowledged message is delivered again.
	AckWait       time.Duration
	JSAPITimeout  time.Duration
	MaxAckPending int64
	// JSDomain is the JetStream domain of the sessions.
	JSDomain string
	// Replicas of the streams, 0 for as many as the cluster suggests.
	Replicas                  int64
	ConsumerMemoryStorage     bool
	ConsumerInactiveThreshold time.Duration
	RejectQoS2Publish         bool
	DowngradeQoS2Subscribe    bool

	// ConnectTimeout applies to clients that need no credentials.
	ConnectTimeout                                    time.Duration
	StrictClientID, ShareLevel4, SubackGenericFailure bool
	// MaxSessionExpiry and MaxKeepAlive are 0 for no limit.
	MaxSessionExpiry, MaxKeepAlive time.Duration
	ReceiveMaximum                 int64
	// TopicAliasMaximum limits the aliases that a client defines, and ServerTopicAliasMaximum those that it is sent.
	TopicAliasMaximum, ServerTopicAliasMaximum int64
	// ResponseBridge adds the correlation data of a request to its response, for up to ResponseTimeout.
	ResponseBridge  bool
	ResponseTimeout time.Duration
}

var mqttSchema = option.NewSchema([]option.Binding[*MQTT]{
	option.Through(option.Listen("listen").
		Doc("Listen address for MQTT."),
		func(m *MQTT, a option.Address) { listenOn(&m.Host, &m.Port, a) }),
	option.Into(option.Text("host").Alias("net").Fallback("0.0.0.0").
		Doc("Listen host for MQTT."),
		func(m *MQTT) *string { return &m.Host }),
	option.Into(option.Number("port").
		Doc("Listen port for MQTT; 0 disables, -1 picks a free port."),
		func(m *MQTT) *int64 { return &m.Port }),
	option.Into(option.Struct("tls", serverTLS).AlwaysReloads().Permanent("MQTT").
		Doc("TLS for MQTT connections."),
		func(m *MQTT) **TLS { return &m.TLS }),
	option.Into(frontAuthorization(),
		func(m *MQTT) **FrontAuthorization { return &m.Authorization }),
	option.Into(option.Text("no_auth_user").
		Doc("User for clients without credentials."),
		func(m *MQTT) *string { return &m.NoAuthUser }),
	option.Into(option.DurationOrSeconds("ack_wait").Alias("ackwait").Fallback(30*time.Second).AlwaysReloads().
		Reloaded("Reloaded: MQTT ack_wait = %v").
		Doc("Time after which an unacknowledged message is delivered again."),
		func(m *MQTT) *time.Duration { return &m.AckWait }),
	option.Into(option.DurationOrSeconds("js_api_timeout").Alias("api_timeout").Fallback(5*time.Second).
		Doc("Timeout of JetStream API requests."),
		func(m *MQTT) *time.Duration { return &m.JSAPITimeout }),
	option.Into(option.Number("max_ack_pending").Alias("max_pending", "max_inflight").Fallback(1024).AlwaysReloads().
		Reloaded("Reloaded: MQTT max_ack_pending = %v").
		Check(checkUint16).
		Doc("Maximum unacknowledged messages per subscription."),
		func(m *MQTT) *int64 { return &m.MaxAckPending }),
	option.Into(option.Text("js_domain").
		Doc("JetStream domain that holds the sessions."),
		func(m *MQTT) *string { return &m.JSDomain }),
	option.Into(option.Number("stream_replicas").AlwaysReloads().
		Reloaded("Reloaded: MQTT stream_replicas = %v").
		Doc("Stream replicas; default: the cluster size, at most 3."),
		func(m *MQTT) *int64 { return &m.Replicas }),
	option.Through(option.Custom("consumer_replicas", "anything", func(*option.Node) any { return nil }).
		Deprecated("consumer replicas setting ignored in this server version").
		Doc("Ignored."),
		func(*MQTT, any) {}),
	option.Into(option.Switch("consumer_memory_storage").AlwaysReloads().
		Reloaded("Reloaded: MQTT consumer_memory_storage = %v").
		Doc("Keep consumers in memory."),
		func(m *MQTT) *bool { return &m.ConsumerMemoryStorage }),
	option.Into(option.DurationOrSeconds("consumer_inactive_threshold").Alias("consumer_auto_cleanup").AlwaysReloads().
		Reloaded("Reloaded: MQTT consumer_inactive_threshold = %v").
		Doc("Time after which an unused consumer is removed."),
		func(m *MQTT) *time.Duration { return &m.ConsumerInactiveThreshold }),
	option.Into(option.Switch("reject_qos2_publish").
		Doc("Close clients that publish with QoS 2."),
		func(m *MQTT) *bool { return &m.RejectQoS2Publish }),
	option.Into(option.Switch("downgrade_qos2_subscribe").
		Doc("Downgrade QoS 2 subscriptions to QoS 1."),
		func(m *MQTT) *bool { return &m.DowngradeQoS2Subscribe }),
	option.Into(option.DurationOrSeconds("connect_timeout").Fallback(10*time.Second).Check(checkNotNegative).
		Doc("Time for CONNECT if no credentials are required."),
		func(m *MQTT) *time.Duration { return &m.ConnectTimeout }),
	option.Into(option.Switch("strict_client_id").
		Doc("Refuse client IDs with a blank, a dot, * or >."),
		func(m *MQTT) *bool { return &m.StrictClientID }),
	option.Into(option.Switch("share_level4").Default(true).
		Doc("Treat $share/ filters of MQTT 3.1.1 clients as shared subscriptions."),
		func(m *MQTT) *bool { return &m.ShareLevel4 }),
	option.Into(option.Switch("suback_generic_failure").
		Doc("Report every refused MQTT 5 subscription as 0x80."),
		func(m *MQTT) *bool { return &m.SubackGenericFailure }),
	option.Into(option.DurationOrSeconds("max_session_expiry").Check(checkNotNegative).
		Doc("Longest time that a session outlives its connection; default: no limit."),
		func(m *MQTT) *time.Duration { return &m.MaxSessionExpiry }),
	option.Into(option.DurationOrSeconds("max_keep_alive").Check(checkNotNegative).
		Doc("Longest keep alive of an MQTT 5 client; default: no limit."),
		func(m *MQTT) *time.Duration { return &m.MaxKeepAlive }),
	option.Into(option.Number("receive_maximum").Fallback(1024).Check(checkUint16).
		Doc("Unacknowledged QoS 1 and 2 messages that an MQTT 5 client may send."),
		func(m *MQTT) *int64 { return &m.ReceiveMaximum }),
	option.Into(option.Number("topic_alias_maximum").Default(32).Check(checkUint16).
		Doc("Topic aliases that a client may define."),
		func(m *MQTT) *int64 { return &m.TopicAliasMaximum }),
	option.Into(option.Number("server_topic_alias_maximum").Default(32).Check(checkUint16).
		Doc("Topic aliases that the server defines for a client."),
		func(m *MQTT) *int64 { return &m.ServerTopicAliasMaximum }),
	option.Into(option.Switch("response_bridge").Default(true).
		Doc("Add the correlation data of an MQTT 5 request to the response of a NATS service."),
		func(m *MQTT) *bool { return &m.ResponseBridge }),
	option.Into(option.DurationOrSeconds("response_timeout").Fallback(time.Minute).Check(checkNotNegative).
		Doc("Time for which the response bridge remembers a request."),
		func(m *MQTT) *time.Duration { return &m.ResponseTimeout }),
})

func checkUint16(n *option.Node, v int64) {
	if v < 0 || v > math.MaxUint16 {
		n.Errorf("invalid value %d, should in [0..65535] range", v)
	}
}

func checkNotNegative(n *option.Node, v time.Duration) {
	if v < 0 {
		n.Errorf("invalid value %v, must not be negative", v)
	}
}
