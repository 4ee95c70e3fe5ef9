package store

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/migration/stanstore"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// StreamingUsesStoreDir reports whether NATS Streaming keeps its channels in the store directory, because no option
// names a store for it. The members of a fault tolerance group cannot share that directory.
func StreamingUsesStoreDir(o *config.Options) bool {
	s := o.Streaming
	return s != nil && s.Store == "" && s.FTGroup == "" && o.Storage == nil && configured.StateDirectory(o) != ""
}

// streaming chooses the store of NATS Streaming. A store that the storage block names for that role wins over the
// options of the streaming block.
func (p *planner) streaming(o *config.Options) {
	s := o.Streaming
	name := Streaming.String() // a reserved key, so no configured store has this name
	persistent := s.Store == "FILE" || s.Store == "SQL"
	isMoveSource := p.plan.moveTarget(name) != "" && s.FTGroup == ""
	switch {
	case p.named[Streaming] != nil || s.Store == "" && o.Storage != nil || StreamingUsesStoreDir(o):
		name = p.plan.roles[Streaming]
		if persistent && isMoveSource {
			p.addStreamingStore(s)
		}
	case persistent:
		p.addStreamingStore(s)
	case p.plan.find(memoryDriver) != nil && p.named[Memory] == nil:
		name = memoryDriver
	default:
		p.builtIn(name, memoryDriver)
	}
	chosen := p.plan.find(name)
	if chosen == nil {
		return
	}
	p.plan.applyStreamingKey(streamingMaster(s), name)
	p.plan.roles[Streaming] = name
	if p.plan.roles[Default] == "" && chosen.Driver.Describe().Capabilities&storage.Persistent != 0 {
		p.plan.roles[Default] = name // for the commands that take the default store
	}
	if s.FTGroup != "" {
		p.deferStreaming(o, *chosen)
	}
}

// addStreamingStore adds the FILE or SQL store of the streaming block.
func (p *planner) addStreamingStore(s *config.Streaming) {
	switch name := Streaming.String(); {
	case s.Store == "FILE":
		p.builtIn(name, fileDriver, streamingFileSettings(s)...)
	case s.SQL.Driver == "sqlite":
		p.builtIn(name, s.SQL.Driver, textField("file", s.SQL.Source))
	default:
		p.builtIn(name, s.SQL.Driver, streamingDatabaseSettings(s.SQL)...)
	}
}

// streamingDatabaseSettings translates the options of the SQL store to those of the postgres and mysql drivers.
func streamingDatabaseSettings(s *config.StreamingSQL) []option.Field {
	fields := []option.Field{textField("dsn", stanstore.DSN(s.Driver, s.Source))}
	if s.TrustDurability {
		trusted := &option.Value{Kind: option.Bool, Bool: true}
		fields = append(fields, option.Field{Key: "trust_durability", Value: trusted})
	}
	return fields
}

// streamingMaster returns the key of the streaming block, or nil.
func streamingMaster(s *config.Streaming) *seal.Master {
	key := s.Key()
	if key == "" {
		return nil
	}
	master := &seal.Master{Key: []byte(key), Cipher: seal.AES}
	if s.Cipher == "CHACHA" {
		master.Cipher = seal.ChaCha
	}
	return master
}

// applyStreamingKey seals the store with the streaming role, unless it has a key of its own. Any other store may have
// had that role, and then still needs the key to open.
func (p *Plan) applyStreamingKey(master *seal.Master, chosen string) {
	for i := range p.Stores {
		switch s := &p.Stores[i]; {
		case s.Master != nil || s.Name == memoryDriver:
		case s.Name == chosen:
			s.Master = master
		default:
			s.fallback = master
		}
	}
	if p.implicit != nil {
		p.implicit.fallback = master
	}
}

// deferStreaming takes the store of a fault tolerance group out of the plan, because only the active server may open
// it.
func (p *planner) deferStreaming(o *config.Options, shared Planned) {
	if o.JetStream != nil && o.JetStream.Enabled {
		for _, r := range []Role{Default, Memory, Replicated} {
			if p.plan.roles[r] == shared.Name && shared.Name != memoryDriver {
				p.report.Errorf(o.Pos("streaming"),
					"ft_group: the shared store %q cannot also serve the %s role of JetStream", shared.Name, r)
				return
			}
		}
	}
	p.plan.Standby = &shared
	p.plan.Stores = slices.DeleteFunc(p.plan.Stores, func(s Planned) bool { return s.Name == shared.Name })
}

// streamingFileSettings translates the options of the FILE store to those of the file driver.
func streamingFileSettings(s *config.Streaming) []option.Field {
	number := func(key string, n int64) option.Field {
		return option.Field{Key: key, Value: &option.Value{Kind: option.Int, Int: n}}
	}
	fields := []option.Field{textField("dir", stanstore.Dir(s.Dir))}
	if !s.File.Sync {
		interval := time.Minute
		if s.File.AutoSync > 0 {
			interval = max(s.File.AutoSync, time.Millisecond)
		}
		fields = append(fields, textField("sync", "interval"), textField("sync_interval", interval.String()))
	}
	if size := s.File.SliceMaxBytes; size > 0 {
		fields = append(fields, number("segment_size", min(max(size, 16<<10), 1<<30)))
	}
	if files := s.File.MaxOpenFiles; files > 0 {
		fields = append(fields, number("max_open_files", min(files, 1<<20)))
	}
	return fields
}

func textField(key, value string) option.Field {
	return option.Field{Key: key, Value: &option.Value{Kind: option.String, Text: value}}
}
