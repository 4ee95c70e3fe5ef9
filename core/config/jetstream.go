package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// JetStream says whether and where streams are kept.
type JetStream struct {
	Enabled bool
	// StoreDir is the directory for data, empty for one that is temporary.
	StoreDir string
	// MaxMemory and MaxFile in bytes; Unset means what the machine offers.
	MaxMemory int64
	MaxFile   int64
	Domain    string
	// Key encrypts what is stored; PreviousKey is the one to rotate away from.
	Key         string
	PreviousKey string
	Cipher      Cipher
	Sync        Sync
	// ExtensionHint is will_extend, no_extend or empty.
	ExtensionHint string
	UniqueTag     string
	// Strict refuses unknown fields in requests.
	Strict            bool
	MaxCatchup        int64
	MaxBufferedSize   int64
	MaxBufferedMsgs   int64
	RequestQueueLimit int64
	InfoQueueLimit    int64
	MetaCompact       int64
	MetaCompactSize   int64
	MetaCompactSync   bool
	MaxConcurrentIO   int64
	Limits            *JetStreamLimits
	TPM               *TPM
	// IndexCache is the memory for the index pages of all streams and stores, in bytes.
	IndexCache int64
	// FoundWithAll makes a new cluster wait for every configured route, where a majority would do.
	FoundWithAll bool
	// LostVolume is wait, resume or empty: what streams do whose only copies were on a volume that is now empty.
	LostVolume string
	// Written knows what was written; nil for what flags switched on.
	Written *option.Settings
}

// SyncsSeldom reports whether it was asked for that stored data is not forced to disk before it is acknowledged.
func (j *JetStream) SyncsSeldom() bool {
	return j.Written != nil && j.Written.Has("sync_interval") && !j.Sync.Always
}

func (o *Options) hasJetStream() bool { return o.JetStream != nil && o.JetStream.Enabled }

// Unset is a size that was not configured, where 0 means "none".
const Unset = -1

// Sync says when stored data is forced to disk.
type Sync struct {
	// Always forces every message.
	Always   bool
	Interval time.Duration
}

// syncAlways is the default. As in nats-server, "always" leaves the interval at two minutes.
var syncAlways = Sync{Always: true, Interval: 2 * time.Minute}

// String returns "always" or the interval.
func (s Sync) String() string {
	if s.Always {
		return "always"
	}
	return s.Interval.String()
}

// Cipher encrypts what is stored; empty means ChaCha20-Poly1305 when there is a
// key.
type Cipher string

// The ciphers.
const (
	CipherChaCha Cipher = "chacha"
	CipherAES    Cipher = "aes"
)

var jetStreamSchema = option.NewSchema([]option.Binding[*JetStream]{
	option.Into(option.Switch("enabled").Alias("enable").Default(true).
		Otherwise("Expected 'true' or 'false' for bool value, got '{value}'").
		Reloaded("Reloaded: JetStream").
		Doc("Enables JetStream."),
		func(j *JetStream) *bool { return &j.Enabled }),
	option.Into(option.Text("store_dir").Alias("storedir", "store").
		Refused("jetstream storage directory").
		Doc("Storage directory; data goes into its jetstream subdirectory."),
		func(j *JetStream) *string { return &j.StoreDir }),
	option.Into(option.Size("max_memory_store").Alias("max_mem_store", "max_mem").Default(Unset).
		ReloadedAs(func(v int64) string { return "Reloaded: JetStream max_mem_store = " + FormatSize(v) }).
		Doc("Maximum memory for streams; default: 75% of system memory; 0 allows none."),
		func(j *JetStream) *int64 { return &j.MaxMemory }),
	option.Into(option.Size("max_file_store").Alias("max_file").Default(Unset).
		ReloadedAs(func(v int64) string { return "Reloaded: JetStream max_file_store = " + FormatSize(v) }).
		Doc("Maximum disk space for streams; default: the free space; 0 allows none."),
		func(j *JetStream) *int64 { return &j.MaxFile }),
	option.Into(option.Size("index_cache").Fallback(64<<20).
		Check(func(n *option.Node, v int64) {
			if v < 0 {
				n.Errorf("index_cache must not be negative, got %d", v)
			}
		}).
		ReloadedAs(func(v int64) string { return "Reloaded: JetStream index_cache = " + FormatSize(v) }).
		Doc("Memory for the index of old messages, shared by all streams."),
		func(j *JetStream) *int64 { return &j.IndexCache }),
	option.Into(option.Text("domain").
		Refused("JetStreamDomain").
		Doc("JetStream domain of the server."),
		func(j *JetStream) *string { return &j.Domain }),
	option.Into(option.Text("key").Alias("ek", "encryption_key").Secret().
		Refused("JetStreamKey").
		Doc("Key for encryption at rest."),
		func(j *JetStream) *string { return &j.Key }),
	option.Into(option.Text("prev_key").Alias("prev_ek", "prev_encryption_key").Secret().
		Refused("JetStreamOldKey").
		Doc("Previous encryption key, for rotation."),
		func(j *JetStream) *string { return &j.PreviousKey }),
	option.Into(option.Custom("cipher", option.TypeText, readCipher).
		Refused("JetStreamCipher").
		Doc("Encryption cipher: chacha or aes."),
		func(j *JetStream) *Cipher { return &j.Cipher }),
	option.Into(option.Custom("sync_interval", "duration or always", readSync).Alias("sync").Default(syncAlways).
		Refused("SyncInterval").
		Doc("When the store in store_dir syncs to disk: always before an acknowledgement, or at this interval. "+
			"The default of nats-server is 2m."),
		func(j *JetStream) *Sync { return &j.Sync }),
	option.Into(option.Text("extension_hint").
		Refused("JetStreamExtHint").
		Doc("will_extend or no_extend: whether the JetStream domain extends over leaf nodes."),
		func(j *JetStream) *string { return &j.ExtensionHint }),
	option.Into(option.Text("unique_tag").
		Refused("JetStreamUniqueTag").
		Normal(func(tag string) string { return strings.ToLower(strings.TrimSpace(tag)) }).
		Doc("Prefix of tags that differ between the replicas of a stream."),
		func(j *JetStream) *string { return &j.UniqueTag }),
	option.Into(option.Switch("found_with_all").
		Doc("Found a new cluster only when all configured routes answer, not a majority of them."),
		func(j *JetStream) *bool { return &j.FoundWithAll }),
	option.Into(option.Custom("lost_volume", option.TypeText, readLostVolume).
		Doc("wait or resume: what a cluster's streams do if no copy is left. "+
			"Default: resume if store_dir is not set or is in memory, otherwise wait."),
		func(j *JetStream) *string { return &j.LostVolume }),
	option.Into(option.Switch("strict").Default(true).
		Refused("NoJetStreamStrict").
		Otherwise("Expected 'true' or 'false' for bool value, got '{value}'").
		Doc("Refuse unknown fields in requests."),
		func(j *JetStream) *bool { return &j.Strict }),
	option.Into(option.Size("max_outstanding_catchup").Fallback(64<<20).
		Refused("JetStreamMaxCatchup").
		Doc("No effect."),
		func(j *JetStream) *int64 { return &j.MaxCatchup }),
	option.Into(option.Size("max_buffered_size").Fallback(128<<20).
		Refused("StreamMaxBufferedSize").
		Doc("Maximum bytes queued for storage, per stream."),
		func(j *JetStream) *int64 { return &j.MaxBufferedSize }),
	option.Into(jetStreamCount("max_buffered_msgs").Fallback(100000).
		Refused("StreamMaxBufferedMsgs").
		Doc("No effect: only max_buffered_size limits the queue."),
		func(j *JetStream) *int64 { return &j.MaxBufferedMsgs }),
	option.Into(jetStreamCount("request_queue_limit").Fallback(10000).
		Refused("JetStreamRequestQueueLimit").
		Doc("Maximum queued API requests."),
		func(j *JetStream) *int64 { return &j.RequestQueueLimit }),
	option.Into(jetStreamCount("info_queue_limit").
		Refused("JetStreamInfoQueueLimit").
		Doc("Maximum queued info requests; default: request_queue_limit."),
		func(j *JetStream) *int64 { return &j.InfoQueueLimit }),
	option.Into(jetStreamCount("meta_compact").
		Doc("No effect."),
		func(j *JetStream) *int64 { return &j.MetaCompact }),
	option.Into(option.Size("meta_compact_size").
		Doc("No effect."),
		func(j *JetStream) *int64 { return &j.MetaCompactSize }),
	option.Into(option.Switch("meta_compact_sync").
		Doc("No effect."),
		func(j *JetStream) *bool { return &j.MetaCompactSync }),
	option.Into(jetStreamCount("max_concurrent_io").Fallback(4096).
		Refused("JetStreamConcurrentIOs").
		Check(func(n *option.Node, v int64) {
			if v < 4 || v > 8192 {
				n.Errorf("Expected an absolute size for \"max_concurrent_io\" between 4 and 8192, got %d", v)
			}
		}).
		Doc("4 to 8192. No effect."),
		func(j *JetStream) *int64 { return &j.MaxConcurrentIO }),
	option.Into(option.Struct("limits", jetStreamLimitsSchema).
		Reloaded("Reloaded: JetStream limits").
		Otherwise("Expected a map to define JetStreamLimits, got {type}").
		Doc("Server-wide JetStream limits."),
		func(j *JetStream) **JetStreamLimits { return &j.Limits }),
	option.Into(option.Struct("tpm", tpmSchema).
		Refused("JetStreamTpm").
		Otherwise("Expected a map to define JetStreamLimits, got {type}").
		Doc("Trellis uses no trusted platform module. Refused without key, and has no effect with it."),
		func(j *JetStream) **TPM { return &j.TPM }),
}).Keep(func(j *JetStream) **option.Settings { return &j.Written })

func jetStreamCount(name string) *option.Of[int64] {
	return option.Number(name).
		Otherwise(`Expected a parseable size for "{key}", got {value}`).
		Check(func(n *option.Node, v int64) {
			if v < 0 {
				n.Errorf("Expected an absolute size for %q, got %d", n.Key, v)
			}
		})
}

var jetStreamRows = []option.Binding[*Options]{
	option.Into(option.StructOr("jetstream", "boolean, enabled, disabled, or block", jetStreamSchema, func(n *option.Node) *JetStream {
		j := jetStreamSchema.New()
		j.Enabled = readEnabled(n)
		return j
	}).
		Feature(FeatureJetStream).
		Doc("Enables JetStream: on, off or a block. An empty block enables it."),
		func(o *Options) **JetStream { return &o.JetStream }),
	option.Into(option.Text("store_dir").Alias("storedir").
		Refused("jetstream storage directory").
		Doc("Storage directory; same as jetstream.store_dir."),
		func(o *Options) *string { return &o.StoreDir }),
	option.Into(option.TextMap("default_js_domain").
		Refused("JsAccDefaultDomain").Feature(FeatureJetStream).
		Otherwise("error default_js_domain config: unsupported type {type}").
		Doc("Default JetStream domain per account."),
		func(o *Options) *map[string]string { return &o.DefaultJSDomain }),
}

// checkStoreDir refuses two places for one setting.
func checkStoreDir(o *Options, n *option.Node) {
	if o.JetStream != nil && o.JetStream.StoreDir != "" && o.StoreDir != "" {
		n.Report().Errorf(o.Pos("store_dir"), "Duplicate 'store_dir' configuration")
	}
}

func readCipher(n *option.Node) Cipher {
	switch strings.ToLower(n.String()) {
	case "chacha", "chachapoly":
		return CipherChaCha
	case "aes":
		return CipherAES
	}
	n.Errorf("Unknown cipher type: %q", n)
	return ""
}

func readLostVolume(n *option.Node) string {
	value := strings.ToLower(n.String())
	if value != "wait" && value != "resume" {
		n.Errorf("lost_volume must be wait or resume, not %q", n)
		return ""
	}
	return value
}

func readSync(n *option.Node) Sync {
	if n.Kind() == option.String && strings.EqualFold(n.Value.Text, "always") {
		return syncAlways
	}
	d, err := n.Seconds()
	switch {
	case n.Kind() == option.Int:
		n.Misuse("%s should be converted to a duration", n.Key)
	case n.Kind() != option.String:
		n.Errorf("error parsing %s: %v", n.Key, option.ErrNotSeconds)
	case err != nil:
		n.Errorf("error parsing %s: %v", n.Key, err)
	}
	return Sync{Interval: d}
}

// JetStreamLimits bound all accounts together. Zero is no limit, or the default.
type JetStreamLimits struct {
	MaxAckPending       int64
	MaxHAAssets         int64
	MaxRequestBatch     int64
	DuplicateWindow     time.Duration
	DefaultMaxConsumers int64
	Batch               *BatchLimits
}

// BatchLimits bound batches of messages that are published together.
type BatchLimits struct {
	MaxInflightPerStream int64
	MaxInflightTotal     int64
	MaxMsgs              int64
	Timeout              time.Duration
}

var jetStreamLimitsSchema = option.NewSchema([]option.Binding[*JetStreamLimits]{
	option.Into(option.Number("max_ack_pending").
		Doc("Maximum unacknowledged messages per consumer."),
		func(l *JetStreamLimits) *int64 { return &l.MaxAckPending }),
	option.Into(option.Number("max_ha_assets").
		Doc("Maximum replicated streams per server; consumers do not count."),
		func(l *JetStreamLimits) *int64 { return &l.MaxHAAssets }),
	option.Into(option.Number("max_request_batch").
		Doc("Maximum batch size of a pull request."),
		func(l *JetStreamLimits) *int64 { return &l.MaxRequestBatch }),
	option.Into(option.Duration("duplicate_window").
		Doc("Maximum duplicate window."),
		func(l *JetStreamLimits) *time.Duration { return &l.DuplicateWindow }),
	option.Into(option.Number("default_max_consumers").Fallback(-1).
		Doc("Consumer limit of a stream if neither it nor its account sets one; -1 is unlimited."),
		func(l *JetStreamLimits) *int64 { return &l.DefaultMaxConsumers }),
	option.Into(option.Struct("batch", batchLimitsSchema).
		Otherwise("Expected a map to define batch limits, got {type}").
		Doc("Limits of batch publishing."),
		func(l *JetStreamLimits) **BatchLimits { return &l.Batch }),
})

var batchLimitsSchema = option.NewSchema([]option.Binding[*BatchLimits]{
	option.Into(option.Number("max_inflight_per_stream").
		Doc("Maximum open batches per stream; default: 50 atomic or 1000 fast."),
		func(l *BatchLimits) *int64 { return &l.MaxInflightPerStream }),
	option.Into(option.Number("max_inflight_total").
		Doc("Maximum open batches in total; default: 1000 atomic or 50000 fast."),
		func(l *BatchLimits) *int64 { return &l.MaxInflightTotal }),
	option.Into(option.Number("max_msgs").Fallback(1000).
		Doc("Maximum messages per batch."),
		func(l *BatchLimits) *int64 { return &l.MaxMsgs }),
	option.Into(option.Duration("timeout").Fallback(10*time.Second).
		Doc("Time after which an unfinished batch is dropped."),
		func(l *BatchLimits) *time.Duration { return &l.Timeout }),
})

// TPM says how the key is kept in a trusted platform module.
type TPM struct {
	KeysFile           string
	EncryptionPassword string
	SRKPassword        string
	PCR                int64
	Cipher             Cipher
}

var tpmSchema = option.NewSchema([]option.Binding[*TPM]{
	option.Into(option.Text("keys_file").
		Doc("No effect."),
		func(t *TPM) *string { return &t.KeysFile }),
	option.Into(option.Text("encryption_password").Secret().
		Doc("No effect."),
		func(t *TPM) *string { return &t.EncryptionPassword }),
	option.Into(option.Text("srk_password").Secret().
		Doc("No effect."),
		func(t *TPM) *string { return &t.SRKPassword }),
	option.Into(option.Number("pcr").
		Doc("No effect."),
		func(t *TPM) *int64 { return &t.PCR }),
	option.Into(option.Custom("cipher", option.TypeText, readCipher).
		Doc("chacha or aes. No effect."),
		func(t *TPM) *Cipher { return &t.Cipher }),
})

// FormatSize renders bytes for messages: 1.50 MB.
func FormatSize(bytes int64) string {
	const unit = 1024
	if bytes < unit {
		return fmt.Sprintf("%d B", bytes)
	}
	div, exp := int64(unit), 0
	for n := bytes / unit; n >= unit && exp < 4; n /= unit {
		div *= unit
		exp++
	}
	return fmt.Sprintf("%.2f %cB", float64(bytes)/float64(div), "KMGTP"[exp])
}
