package config

import (
	"hash/crc32"
	"math"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// The values of Streaming.Store.
const (
	storeMemory = "MEMORY"
	storeFile   = "FILE"
	storeSQL    = "SQL"
)

// StreamingFile holds the options of the FILE store that have an effect.
type StreamingFile struct {
	Sync bool
	// AutoSync is the time between syncs if Sync is false.
	AutoSync time.Duration
	// SliceMaxBytes and MaxOpenFiles are 0 for the defaults of the file driver.
	SliceMaxBytes int64
	MaxOpenFiles  int64
	// ArchiveScript is not supported and must be empty.
	ArchiveScript string

	// CRC, CRCPolynomial and TruncateBadEOF apply to the import of a store of nats-streaming-server.
	CRC            bool
	CRCPolynomial  int64
	TruncateBadEOF bool
}

// StreamingSQL names the database of the SQL store.
type StreamingSQL struct {
	Driver string
	Source string
	// TrustDurability is the option trust_durability of the postgres and mysql drivers.
	TrustDurability bool
}

func atLeast(least int64, complaint string) func(*option.Node, int64) {
	return func(n *option.Node, v int64) {
		if v < least {
			n.Errorf("%s", complaint)
		}
	}
}

var streamingStoreRows = []option.Binding[*Streaming]{
	option.Into(streamingText("store", "st", "store_type", "storetype").Normal(strings.ToUpper).
		Check(func(n *option.Node, kind string) {
			switch {
			case kind == storeMemory || kind == storeFile || kind == storeSQL:
			case n.Pos.IsZero():
				n.Errorf("unsupported store type: %s", kind)
			default:
				n.Errorf("unknown store type: %s", n.String())
			}
		}).
		Flag(groupStreaming, "type", "st", "store").
		Doc("memory, file or sql. Default: the streaming role of the storage block, else store_dir, dir or memory."),
		func(s *Streaming) *string { return &s.Store }),
	option.Into(streamingText("dir", "datastore").Flag(groupStreaming, "dir", "dir").
		Doc("Directory of the file store."),
		func(s *Streaming) *string { return &s.Dir }),
	option.Into(option.Struct("file", streamingFileSchema).Alias("file_options").
		Otherwise(expectingMap("file options")).
		Doc("Options of the file store."),
		func(s *Streaming) **StreamingFile { return &s.File }),
	option.Into(option.Struct("sql", streamingSQLSchema).Alias("sql_options").
		Otherwise(expectingMap("SQL options")).
		Doc("Options of the SQL store."),
		func(s *Streaming) **StreamingSQL { return &s.SQL }),
	option.Into(streamingSwitch("encrypt").Flag(groupStreaming, "", "encrypt").
		Doc("Encrypt the store with the key in "+streamingKeyVariable+", or else with encryption_key."),
		func(s *Streaming) *bool { return &s.Encrypt }),
	option.Into(streamingText("encryption_cipher").Normal(strings.ToUpper).
		Flag(groupStreaming, "cipher", "encryption_cipher").
		Doc("AES (the default) or CHACHA."),
		func(s *Streaming) *string { return &s.Cipher }),
	option.Into(streamingText("encryption_key").Secret().Flag(groupStreaming, "key", "encryption_key").
		Doc("Encryption key; implies encrypt."),
		func(s *Streaming) *string { return &s.EncryptionKey }),
}

const sliceComplaint = "slice max values must be positive numbers"

var streamingFileSchema = lenientSchema([]option.Binding[*StreamingFile]{
	option.Into(streamingSwitch("sync", "do_sync", "sync_on_flush").Default(true).
		Flag(groupStreamingFile, "", "file_sync").
		Doc("Sync to disk before a publish is acknowledged."),
		func(f *StreamingFile) *bool { return &f.Sync }),
	option.Into(streamingDuration("auto_sync", "file_auto_sync").Default(time.Minute).
		Flag(groupStreamingFile, "duration", "file_auto_sync").
		Doc("Time between syncs if sync is false; 0 means the default."),
		func(f *StreamingFile) *time.Duration { return &f.AutoSync }),
	option.Into(streamingBytes("slice_max_bytes", "slice_max_size", "slice_bytes", "slice_size").
		Check(atLeast(0, sliceComplaint)).Flag(groupStreamingFile, "size", "file_slice_max_bytes").
		Doc("Largest size of a segment file, from 16 KB to 1 GB."),
		func(f *StreamingFile) *int64 { return &f.SliceMaxBytes }),
	option.Into(streamingNumber("fds_limit", "file_descriptors_limit").
		Check(atLeast(0, "file descriptor limit must be a positive number")).
		Flag(groupStreamingFile, "count", "file_fds_limit").
		Doc("Most idle segment files that stay open."),
		func(f *StreamingFile) *int64 { return &f.MaxOpenFiles }),
	option.Into(streamingText("slice_archive_script", "slice_archive", "slice_script").
		Flag(groupStreamingFile, "file", "file_slice_archive_script").
		Doc("Not supported: the server refuses to start."),
		func(f *StreamingFile) *string { return &f.ArchiveScript }),
	option.Into(streamingSwitch("crc", "do_crc").Default(true).Flag(groupStreamingFile, "", "file_crc").
		Doc("Verify checksums when importing a store of nats-streaming-server."),
		func(f *StreamingFile) *bool { return &f.CRC }),
	option.Into(streamingNumber("crc_poly").Default(crc32.IEEE).
		Check(func(n *option.Node, polynomial int64) {
			if polynomial < 1 || polynomial > math.MaxUint32 {
				n.Errorf("crc polynomial should be between 1 and 4294967295")
			}
		}).
		Flag(groupStreamingFile, "number", "file_crc_poly").
		Doc("CRC-32 polynomial of the imported store."),
		func(f *StreamingFile) *int64 { return &f.CRCPolynomial }),
	option.Into(streamingSwitch("truncate_bad_eof").Flag(groupStreamingFile, "", "file_truncate_bad_eof").
		Doc("Import a store whose files end in an incomplete record, without that record."),
		func(f *StreamingFile) *bool { return &f.TruncateBadEOF }),
	unused[*StreamingFile](streamingSwitch("compact", "compact_enabled").
		Flag(groupStreamingFile, "", "file_compact_enabled")),
	unused[*StreamingFile](streamingNumber("compact_frag", "compact_fragmentation").
		Check(atLeast(1, "compact fragmentation value must at least be 1")).
		Flag(groupStreamingFile, "percent", "file_compact_frag")),
	unused[*StreamingFile](streamingNumber("compact_interval").
		Check(atLeast(1, "compact interval value must at least be 1 seconds")).
		Flag(groupStreamingFile, "seconds", "file_compact_interval")),
	unused[*StreamingFile](streamingBytes("compact_min_size").
		Check(atLeast(0, "compact minimum file size value must be a positive number")).
		Flag(groupStreamingFile, "size", "file_compact_min_size")),
	unused[*StreamingFile](streamingBytes("buffer_size").
		Check(atLeast(0, "buffer size value must be a positive number")).
		Flag(groupStreamingFile, "size", "file_buffer_size")),
	unused[*StreamingFile](streamingBytes("read_buffer_size", "file_read_buffer_size").
		Check(atLeast(0, "read buffer size value must be a positive number")).
		Flag(groupStreamingFile, "size", "file_read_buffer_size")),
	unused[*StreamingFile](streamingNumber("slice_max_msgs", "slice_max_count", "slice_msgs", "slice_count").
		Check(atLeast(0, sliceComplaint)).Flag(groupStreamingFile, "count", "file_slice_max_msgs")),
	unused[*StreamingFile](streamingDuration("slice_max_age", "slice_age", "slice_max_time", "slice_time_limit").
		Flag(groupStreamingFile, "duration", "file_slice_max_age")),
	unused[*StreamingFile](streamingNumber("parallel_recovery").
		Check(atLeast(1, "parallel recovery value must be at least 1")).
		Flag(groupStreamingFile, "count", "file_parallel_recovery")),
})

var streamingSQLSchema = lenientSchema([]option.Binding[*StreamingSQL]{
	option.Into(streamingText("driver").Flag(groupStreamingSQL, "name", "sql_driver").
		Doc("postgres, mysql or sqlite."),
		func(q *StreamingSQL) *string { return &q.Driver }),
	option.Into(streamingText("source").Secret().Flag(groupStreamingSQL, "dsn", "sql_source").
		Doc("Connection string; for sqlite, the path of the database file."),
		func(q *StreamingSQL) *string { return &q.Source }),
	option.Into(streamingSwitch("trust_durability").Flag(groupStreamingSQL, "", "sql_trust_durability").
		Doc("Accept a database whose settings look unsafe, because it is durable in another way."),
		func(q *StreamingSQL) *bool { return &q.TrustDurability }),
	unused[*StreamingSQL](streamingSwitch("no_caching").Flag(groupStreamingSQL, "", "sql_no_caching")),
	unused[*StreamingSQL](streamingNumber("max_open_conns", "max_conns").
		Flag(groupStreamingSQL, "count", "sql_max_open_conns")),
	unused[*StreamingSQL](streamingNumber("bulk_insert_limit").
		Flag(groupStreamingSQL, "count", "sql_bulk_insert_limit")),
})
