package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Streaming configures the NATS Streaming server. It has the options of nats-streaming-server.
type Streaming struct {
	ClusterID      string
	DiscoverPrefix string
	// Store is "MEMORY", "FILE" or "SQL". If it is empty, the storage block chooses the store; without such a block,
	// channels are kept in memory.
	Store string
	// Dir is the directory of the FILE store.
	Dir  string
	File *StreamingFile
	SQL  *StreamingSQL

	Encrypt bool
	// Cipher is "AES", "CHACHA" or empty.
	Cipher        string
	EncryptionKey string

	Limits            *StreamingLimits
	HeartbeatInterval time.Duration
	HeartbeatTimeout  time.Duration
	HeartbeatFailures int64
	ReplaceDurable    bool
	Debug             bool
	Trace             bool

	// Bridge maps channels to the JetStream streams that hold their messages.
	Bridge map[string]string

	// Account is the account that NATS Streaming serves on this server. If it is empty, the credentials decide.
	Account string
	// NATSURL names external NATS servers. If it is empty, NATS Streaming runs on this server.
	NATSURL      string
	User         string
	Password     string
	Token        string
	Credentials  string
	NKeySeedFile string
	Secure       bool
	TLS          *StreamingTLS

	FTGroup      string
	Partitioning bool
	// Clustered turns clustering on. A cluster block implies it.
	Clustered bool
	Cluster   *StreamingCluster
}

// StreamingTLS configures TLS for the connections to an external NATS server.
type StreamingTLS struct {
	CertFile   string
	KeyFile    string
	CAFile     string
	ServerName string
	Insecure   bool
}

// NewStreaming returns the defaults of a streaming block.
func NewStreaming() *Streaming {
	s := streamingSchema.New()
	s.addMissingBlocks()
	return s
}

// addMissingBlocks fills in the defaults of the nested blocks, so that none is nil.
func (s *Streaming) addMissingBlocks() {
	s.File = cmp.Or(s.File, streamingFileSchema.New())
	s.SQL = cmp.Or(s.SQL, streamingSQLSchema.New())
	s.Limits = cmp.Or(s.Limits, streamingLimitsSchema.New())
	s.TLS = cmp.Or(s.TLS, streamingTLSSchema.New())
	s.Cluster = cmp.Or(s.Cluster, streamingClusterSchema.New())
}

// streamingKeyVariable is the environment variable that overrides the encryption key.
const streamingKeyVariable = "NATS_STREAMING_ENCRYPTION_KEY"

// Key returns the encryption key, or "" if encryption is off. The environment overrides EncryptionKey.
func (s *Streaming) Key() string {
	if !s.encrypted() {
		return ""
	}
	return cmp.Or(os.Getenv(streamingKeyVariable), s.EncryptionKey)
}

func (s *Streaming) encrypted() bool { return s.Encrypt || s.EncryptionKey != "" }

// The headings of the usage text of nats-streaming-server.
const (
	groupStreaming        = "Streaming Server Options"
	groupStreamingCluster = "Streaming Server Clustering Options"
	groupStreamingFile    = "Streaming Server File Store Options"
	groupStreamingSQL     = "Streaming Server SQL Store Options"
	groupStreamingTLS     = "Streaming Server TLS Options"
)

// The constructors below report a wrong type in the words of nats-streaming-server.

func expecting(kind string) string {
	return `parameter "{key}" value is expected to be ` + kind + ", got {type}"
}

func streamingText(name string, aliases ...string) *option.Of[string] {
	return option.Text(name).Alias(aliases...).Otherwise(expecting("string"))
}

func streamingSwitch(name string, aliases ...string) *option.Of[bool] {
	return option.Switch(name).Alias(aliases...).Otherwise(expecting("boolean"))
}

func streamingNumber(name string, aliases ...string) *option.Of[int64] {
	return option.Number(name).Alias(aliases...).Otherwise(expecting("integer"))
}

func streamingBytes(name string, aliases ...string) *option.Of[int64] {
	return streamingNumber(name, aliases...).Unit("bytes")
}

func streamingDuration(name string, aliases ...string) *option.Of[time.Duration] {
	return option.Duration(name).Alias(aliases...).Otherwise(expecting("string"))
}

func expectingMap(what string) string { return "expected " + what + " to be a map/struct, got {value}" }

// lenientSchema returns a schema that only warns about unknown fields, because nats-streaming-server ignores them.
func lenientSchema[P any](rows ...[]option.Binding[P]) *option.Schema[P] {
	schema := option.NewSchema(rows...).IgnoreUnknown()
	return schema.Check(func(_ P, n *option.Node) {
		var unknown option.Report
		rest := option.NewNode(n.Key, n.Pos, schema.Table().Rest(n, ""), &unknown)
		option.NewTable().Unknown(`unknown field "{key}" is ignored`).Read(rest)
		n.Report().Warnings = append(n.Report().Warnings, unknown.Errors...)
	})
}

// unused binds an option that is accepted but has no effect.
func unused[P, V any](o *option.Of[V]) option.Binding[P] {
	return option.Through(o.Doc("No effect."), func(P, V) {})
}

func positive(n *option.Node, d time.Duration) {
	if d <= 0 {
		n.Errorf("%s must be positive, got %v", n.Key, d)
	}
}

var streamingSchema = lenientSchema(streamingServerRows, streamingStoreRows, streamingConnectionRows).
	Check(func(s *Streaming, _ *option.Node) {
		s.Clustered = s.Cluster != nil
		s.addMissingBlocks()
	})

var streamingServerRows = []option.Binding[*Streaming]{
	option.Into(streamingText("cluster_id", "id", "cid").Fallback("test-cluster").
		Flag(groupStreaming, "id", "cid", "cluster_id").
		Doc("Cluster ID that clients connect to."),
		func(s *Streaming) *string { return &s.ClusterID }),
	option.Into(streamingText("discover_prefix").Fallback("_STAN.discover").
		Doc("Prefix of the subject for connect requests."),
		func(s *Streaming) *string { return &s.DiscoverPrefix }),
	option.Into(option.Struct("store_limits", streamingLimitsSchema).Alias("limits", "storelimits").
		Otherwise(expectingMap("store limits")).
		Doc("Limits of channels."),
		func(s *Streaming) **StreamingLimits { return &s.Limits }),
	option.Into(streamingDuration("hb_interval", "hbi", "server_to_client_hb_interval").Default(30*time.Second).
		Check(positive).Flag(groupStreaming, "duration", "hbi", "hb_interval").
		Doc("Time between heartbeats to a client."),
		func(s *Streaming) *time.Duration { return &s.HeartbeatInterval }),
	option.Into(streamingDuration("hb_timeout", "hbt", "server_to_client_hb_timeout").Default(10*time.Second).
		Check(positive).Flag(groupStreaming, "duration", "hbt", "hb_timeout").
		Doc("Time to wait for the reply to a heartbeat."),
		func(s *Streaming) *time.Duration { return &s.HeartbeatTimeout }),
	option.Into(streamingNumber("hb_fail_count", "hbf", "server_to_client_hb_fail_count").Default(10).
		Check(atLeast(1, "hb_fail_count must be at least 1")).Flag(groupStreaming, "count", "hbf", "hb_fail_count").
		Doc("Consecutive failed heartbeats that are tolerated before a client is closed."),
		func(s *Streaming) *int64 { return &s.HeartbeatFailures }),
	option.Into(streamingSwitch("replace_durable",
		"replace_durables", "replace_duplicate_durable", "replace_duplicate_durables").
		Flag(groupStreaming, "", "replace_durable").
		Doc("Replace an active durable subscription instead of refusing the duplicate."),
		func(s *Streaming) *bool { return &s.ReplaceDurable }),
	option.Into(streamingText("ft_group", "ft_group_name").Flag(groupStreaming, "name", "ft_group").
		Doc("Fault tolerance group: of the servers that share a store, one is active."),
		func(s *Streaming) *string { return &s.FTGroup }),
	option.Into(streamingSwitch("partitioning").
		Doc("Serve only the channels named in store_limits."),
		func(s *Streaming) *bool { return &s.Partitioning }),
	option.Into(option.Struct("cluster", streamingClusterSchema).Otherwise(expectingMap("cluster")).
		Doc("Turns clustering on."),
		func(s *Streaming) **StreamingCluster { return &s.Cluster }),
	option.Into(option.TextMap("bridge").
		Doc("Channels that are JetStream streams too: channel name to stream name."),
		func(s *Streaming) *map[string]string { return &s.Bridge }),
	option.Into(streamingSwitch("stan_debug", "sd").Flag(groupStreaming, "", "SD", "stan_debug").
		Doc("Log the debug messages of NATS Streaming."),
		func(s *Streaming) *bool { return &s.Debug }),
	option.Into(streamingSwitch("stan_trace", "sv").Flag(groupStreaming, "", "SV", "stan_trace").
		Doc("Log the trace messages of NATS Streaming."),
		func(s *Streaming) *bool { return &s.Trace }),
	unused[*Streaming](streamingText("syslog_name").Flag(groupStreaming, "name", "syslog_name")),
}

var streamingConnectionRows = []option.Binding[*Streaming]{
	option.Into(streamingText("account").
		Doc("Account that NATS Streaming serves on this server; default: that of its credentials, or the global one."),
		func(s *Streaming) *string { return &s.Account }),
	option.Into(streamingText("nats_server_url", "ns", "nats_server").ShowAs(hideUserInfo).
		Flag(groupStreaming, "url", "ns", "nats_server").
		Doc("Comma-separated URLs of external NATS servers; default: this server."),
		func(s *Streaming) *string { return &s.NATSURL }),
	option.Into(streamingText("username", "user").
		Doc("User that NATS Streaming connects as."),
		func(s *Streaming) *string { return &s.User }),
	option.Into(streamingText("password", "pass").Secret().
		Doc("Password of that user."),
		func(s *Streaming) *string { return &s.Password }),
	option.Into(streamingText("token").Secret().
		Doc("Token that NATS Streaming connects with."),
		func(s *Streaming) *string { return &s.Token }),
	option.Into(streamingText("credentials").
		Doc("Credentials file that NATS Streaming connects with."),
		func(s *Streaming) *string { return &s.Credentials }),
	option.Into(streamingText("nkey_seed_file").
		Doc("File with the nkey seed that NATS Streaming connects with."),
		func(s *Streaming) *string { return &s.NKeySeedFile }),
	option.Into(streamingSwitch("secure").Flag(groupStreamingTLS, "", "secure").
		Doc("Connect to the external NATS server with TLS, and verify its certificate."),
		func(s *Streaming) *bool { return &s.Secure }),
	option.Into(option.Struct("tls", streamingTLSSchema).Otherwise(expectingMap("TLS")).
		Doc("TLS for the connections to the external NATS server."),
		func(s *Streaming) **StreamingTLS { return &s.TLS }),
}

var streamingTLSSchema = lenientSchema([]option.Binding[*StreamingTLS]{
	option.Into(streamingText("client_cert").Flag(groupStreamingTLS, "file", "tls_client_cert").
		Doc("PEM file of the client certificate."),
		func(t *StreamingTLS) *string { return &t.CertFile }),
	option.Into(streamingText("client_key").Flag(groupStreamingTLS, "file", "tls_client_key").
		Doc("PEM file of its private key."),
		func(t *StreamingTLS) *string { return &t.KeyFile }),
	option.Into(streamingText("client_ca", "client_cacert").Flag(groupStreamingTLS, "file", "tls_client_cacert").
		Doc("PEM file of the CAs for the server's certificate."),
		func(t *StreamingTLS) *string { return &t.CAFile }),
	option.Into(streamingText("server_name", "server_hostname").
		Doc("Name to expect in the server's certificate."),
		func(t *StreamingTLS) *string { return &t.ServerName }),
	option.Into(streamingSwitch("insecure", "skip_verify").
		Doc("Do not verify the server's certificate."),
		func(t *StreamingTLS) *bool { return &t.Insecure }),
})

// validStreaming applies the rules that span several streaming options.
func validStreaming(o *Options) error {
	s := o.Streaming
	if s == nil {
		return nil
	}
	s.addMissingBlocks()
	hasOtherStore := o.Storage != nil || o.StoreDir != "" || o.JetStream != nil && o.JetStream.StoreDir != ""
	if s.Store == "" && s.Dir != "" && !hasOtherStore {
		s.Store = storeFile
	}
	switch {
	case s.Store == storeFile && s.Dir == "":
		return errors.New("for FILE stores, root directory must be specified")
	case s.Store == storeSQL && s.SQL.Driver != "postgres" && s.SQL.Driver != "mysql" && s.SQL.Driver != "sqlite":
		return fmt.Errorf("sql: unknown driver %q: use postgres, mysql or sqlite", s.SQL.Driver)
	case s.Store == storeSQL && s.SQL.Source == "":
		return errors.New("for SQL stores, the source must be specified")
	case s.Store == storeSQL && s.SQL.Driver == "sqlite" && s.SQL.TrustDurability:
		return errors.New("sql: trust_durability applies only to postgres and mysql")
	case s.Store == storeFile && s.File.ArchiveScript != "":
		return errors.New("streaming: slice_archive_script is not supported: the file store has no slices to archive")
	case s.encrypted() && s.Key() == "":
		return errors.New("encryption key required")
	case s.Cipher != "" && s.Cipher != "AES" && s.Cipher != "CHACHA":
		return errors.New("encryption cipher not supported")
	case s.Account != "" && s.NATSURL != "":
		return errors.New("streaming: account cannot be combined with nats_server_url, where the credentials decide")
	}
	return nil
}
