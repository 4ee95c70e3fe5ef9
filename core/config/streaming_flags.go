package config

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/option"
)

// StreamingFlags returns the flags of nats-streaming-server: its own, then those of [Flags]. The slice must not be
// changed.
var StreamingFlags = sync.OnceValue(func() []*Flag {
	flags := slices.Concat(
		streamingFlags("", streamingSchema, func(s *Streaming) *Streaming { return s }),
		streamingFlags("store_limits.", streamingLimitsSchema, func(s *Streaming) *StreamingLimits { return s.Limits }),
		streamingOwnFlags,
		streamingFlags("cluster.", streamingClusterSchema, func(s *Streaming) *StreamingCluster { return s.Cluster }),
		streamingFlags("file.", streamingFileSchema, func(s *Streaming) *StreamingFile { return s.File }),
		streamingFlags("sql.", streamingSQLSchema, func(s *Streaming) *StreamingSQL { return s.SQL }),
		streamingFlags("tls.", streamingTLSSchema, func(s *Streaming) *StreamingTLS { return s.TLS }),
	)
	order := []string{groupStreaming, groupStreamingCluster, groupStreamingFile, groupStreamingSQL, groupStreamingTLS}
	slices.SortStableFunc(flags, func(a, b *Flag) int {
		return slices.Index(order, a.Group) - slices.Index(order, b.Group)
	})
	return append(flags, Flags()...)
})

// ParseStreamingFlags is [ParseFlags] for the flags of nats-streaming-server.
func ParseStreamingFlags(args []string) (*CommandLine, error) {
	return parseFlags(StreamingFlags(), args)
}

// streaming returns the block to change, and adds it if there is none.
func (o *Options) streaming() *Streaming {
	if o.Streaming == nil {
		o.Streaming = NewStreaming()
	}
	return o.Streaming
}

// streamingFlags returns the flags of one block within the streaming block.
func streamingFlags[P any](path string, schema *option.Schema[P], block func(*Streaming) P) []*Flag {
	flags := optionFlags("streaming."+path, schema, func(o *Options) P { return block(o.streaming()) })
	for _, f := range flags {
		switch f.Value {
		case "url":
			f.hide = hideUserInfo
		case "size":
			acceptSuffix(f)
		}
	}
	return flags
}

// acceptSuffix lets an integer flag take a size such as 1KB.
func acceptSuffix(f *Flag) {
	apply := f.apply
	f.kind = option.String
	f.apply = func(o *Options, v *option.Value) error {
		node := option.NewNode(f.Names[0], option.Position{}, v, new(option.Report))
		size, ok := option.NewTable(option.Number("size")).Lookup("size").Read(node)
		if !ok {
			return fmt.Errorf("%s should be a size, got '%s'", f.Names[0], v.Text)
		}
		return apply(o, &option.Value{Kind: option.Int, Int: size.(int64)})
	}
}

// streamingOwnFlags are those that do not stand for exactly one option.
var streamingOwnFlags = []*Flag{
	{
		Names: []string{"sc", "stan_config"}, Value: "file", Group: groupStreaming, kind: option.String,
		Doc:     "Configuration file of NATS Streaming. If only one of -c and -sc is given, it is used for both.",
		command: func(c *CommandLine, v *option.Value) { c.StreamingConfig = v.Text },
	},
	{
		Names: []string{"SDV"}, Group: groupStreaming, kind: option.Bool,
		Doc: "Log the debug and trace messages of NATS Streaming.",
		apply: func(o *Options, v *option.Value) error {
			s := o.streaming()
			s.Debug, s.Trace = v.Bool, v.Bool
			return nil
		},
	},
	{Names: []string{"io_batch_size"}, Value: "count", Group: groupStreaming, kind: option.Int, Doc: "No effect."},
	{Names: []string{"io_sleep_time"}, Value: "µs", Group: groupStreaming, kind: option.Int, Doc: "No effect."},
	{
		Names: []string{"clustered"}, Group: groupStreamingCluster, kind: option.Bool,
		Doc: "Turn clustering on.",
		apply: func(o *Options, v *option.Value) error {
			o.streaming().Clustered = v.Bool
			return nil
		},
	},
	{
		Names: []string{"cluster_peers"}, Value: "id,...", Group: groupStreamingCluster, kind: option.String,
		Option: "streaming.cluster.peers", Doc: "IDs of the nodes that form a new cluster.",
		apply: func(o *Options, v *option.Value) error {
			o.streaming().Cluster.Peers = strings.FieldsFunc(v.Text, func(r rune) bool { return r == ',' || r == ' ' })
			return nil
		},
	},
}

// applyStreamingCredentials makes NATS Streaming connect with the credentials of -user, -pass and -auth.
func (v *Overrides) applyStreamingCredentials(o *Options) error {
	if s := o.Streaming; s != nil && (v.text("user") != "" || v.text("auth") != "") {
		s.User, s.Password, s.Token = v.text("user"), v.text("pass"), v.text("auth")
	}
	return nil
}
