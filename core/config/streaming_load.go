package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

const streamingKey = "streaming"

// LoadStreaming is [Load] for the two files of nats-streaming-server. If one path is empty, the other file serves for
// both. A streaming file without a streaming block has those options at its top level. Unknown options are only
// warned about. The result always has a streaming block.
func LoadStreaming(natsPath, streamingPath string, env Environment) (*Options, *option.Report, error) {
	natsPath, streamingPath = cmp.Or(natsPath, streamingPath), cmp.Or(streamingPath, natsPath)
	if natsPath == "" {
		o := Default()
		o.Streaming = NewStreaming()
		return o, new(option.Report), nil
	}
	nats, err := Parse(natsPath, env)
	if err != nil {
		return nil, nil, err
	}
	streaming, err := Parse(streamingPath, env)
	if err != nil {
		return nil, nil, err
	}
	var ignored option.Report
	var flat *option.Table // the streaming options, if they share the top level with those of NATS
	block, nested := streamingBlock(streaming)
	if !nested {
		// The other half reports what neither knows.
		unknown := &ignored
		if natsPath == streamingPath {
			flat, unknown = streamingSchema.Table(), new(option.Report)
		}
		block.Value = knownFields(streaming, streamingSchema.Table(), Table(), unknown)
	}
	tree := knownFields(nats, Table(), flat, &ignored)
	tree.Fields = slices.DeleteFunc(tree.Fields, func(f option.Field) bool {
		// A cluster or tls block that held only streaming options is no block of NATS.
		emptied := flat != nil && flat.Lookup(f.Key) != nil && f.Value.Kind == option.Map && len(f.Value.Fields) == 0
		return emptied || strings.EqualFold(f.Key, streamingKey)
	})
	tree.Fields = append(tree.Fields, block)
	tree.FileTexts = make(map[string]string)
	maps.Copy(tree.FileTexts, nats.FileTexts)
	maps.Copy(tree.FileTexts, streaming.FileTexts)
	o, report := Read(natsPath, tree)
	report.Warnings = append(report.Warnings, ignored.Warnings...)
	return o, report, nil
}

// streamingBlock returns the streaming block of a file, or a field without value and false.
func streamingBlock(tree *option.Value) (option.Field, bool) {
	for _, f := range tree.Fields {
		if strings.EqualFold(f.Key, streamingKey) {
			return f, true
		}
	}
	return option.Field{Key: streamingKey, Pos: tree.Pos}, false
}

// knownFields returns a copy of a block without the fields that table lacks. It warns about those that the other
// table, which may be nil, lacks too. Nested blocks that both tables have are treated likewise.
func knownFields(block *option.Value, table, other *option.Table, report *option.Report) *option.Value {
	known := &option.Value{
		Kind: option.Map, Pos: block.Pos, EmptyInclude: block.EmptyInclude, OptionalInclude: block.OptionalInclude,
		BlankInclude: block.BlankInclude,
	}
	for _, f := range block.Fields {
		var counterpart *option.Option
		if other != nil {
			counterpart = other.Lookup(f.Key)
		}
		o := table.Lookup(f.Key)
		switch {
		case o == nil:
			if counterpart == nil && !f.Referenced {
				report.Warnf(f.Pos, "unknown field %q is ignored%s", f.Key, suggest.Hint(f.Key, table.Names()...))
			}
			continue
		case o.Type != option.TypeBlock || o.Table == nil || f.Value.Kind != option.Map || o.Name == streamingKey:
		case counterpart != nil:
			f.Value = knownFields(f.Value, o.Table, counterpart.Table, report)
		}
		known.Fields = append(known.Fields, f)
	}
	return known
}
