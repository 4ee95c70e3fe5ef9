package natsstore

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"time"
)

// Stream is a stream whose files have been read and checked. Its fields describe the intact parts.
type Stream struct {
	Location
	// Config is JSON, with the additional field Created. It is nil if the folder has no usable configuration, and then
	// nothing else was read.
	Config    []byte
	Created   time.Time
	State     State
	Consumers []*Consumer // sorted by name
	// Sources is keyed by the upstream's name, the filters and their destinations, joined by blanks.
	Sources map[string]SourceOffset
	// StoredBytes is the size of the block files.
	StoredBytes int64
	// Indexed reports that index.db is current, as it is after a clean stop. Otherwise State may include messages that
	// the stream's limits had removed, since only the index records those removals.
	Indexed bool

	Damage   []*Damage // where data is lost
	Warnings []string  // about irregularities that lose no data that nats-server would recover

	masters     []string
	key         *fileKey // of the configuration and the index; nil if they are not encrypted
	settings    settings
	blocks      []blockFile
	index       *index // nil if there is none that can be read
	deleted     seqSet
	sourcesFrom uint64 // the first sequence that sources.db does not reflect
}

// State summarizes the messages of a stream.
type State struct {
	Messages, Bytes uint64
	First           uint64 // sequence of the first message; Last+1 if there is none
	Last            uint64 // highest sequence ever assigned
	LastTime        int64  // its time in Unix nanoseconds; 0 if unknown
}

// settings is the part of a stream's configuration that reading depends on.
type settings struct {
	Name          string            `json:"name"`
	Created       time.Time         `json:"Created"`
	MaxAge        int64             `json:"max_age"`
	MaxMessages   int64             `json:"max_msgs"`
	MaxBytes      int64             `json:"max_bytes"`
	MaxPerSubject int64             `json:"max_msgs_per_subject"`
	AllowTTL      bool              `json:"allow_msg_ttl"`
	AllowAtomic   bool              `json:"allow_atomic"`
	Replicas      int               `json:"num_replicas"`
	FirstSeq      uint64            `json:"first_seq"`
	Sources       []json.RawMessage `json:"sources"`
}

// hasLimits reports whether nats-server may have removed messages without writing a tombstone.
func (c *settings) hasLimits() bool {
	return c.AllowTTL || max(c.MaxAge, c.MaxMessages, c.MaxBytes, c.MaxPerSubject) > 0
}

// errNoConfig is wrapped, together with a *Damage, if meta.inf is missing.
var errNoConfig = errors.New("no configuration")

// Open reads only the stream's configuration. keys are the master keys to try. Damage is not an error: it is listed in
// the result.
func (l Location) Open(keys []string) (*Stream, error) {
	s := &Stream{Location: l, masters: keys, Sources: make(map[string]SourceOffset), deleted: make(seqSet)}
	config, key, err := s.readConfig(l.Dir, l.Name, l.Name)
	if errors.Is(err, errNoConfig) {
		if _, err := s.findBlocks(); err != nil {
			return nil, err
		}
		if len(s.blocks) == 0 || len(s.blocks) == 1 && s.blocks[0].size == 0 {
			s.warn("%s is left out: nats-server had not finished creating or deleting the stream", l.Dir)
			return s, nil
		}
	}
	if err != nil {
		return s, s.report(err)
	}
	if err := json.Unmarshal(config, &s.settings); err != nil || s.settings.Name != l.Name {
		return s, s.report(damaged(filepath.Join(l.Dir, configFile), 0, "it does not configure the stream %q", l.Name))
	}
	s.Config, s.Created, s.key = config, s.settings.Created, key
	return s, nil
}

// Replicas returns the configured number of replicas.
func (s *Stream) Replicas() int { return max(s.settings.Replicas, 1) }

// Read is Open, followed by a check of all the stream's files. It calls progress with the size of each block that it
// has read.
func (l Location) Read(ctx context.Context, keys []string, progress func(bytes int64)) (*Stream, error) {
	s, err := l.Open(keys)
	if err != nil || s.Config == nil {
		return s, err
	}
	if err := s.readSources(); err != nil {
		return nil, err
	}
	if err := s.scan(ctx, progress); err != nil {
		return nil, err
	}
	return s, s.readConsumers()
}

// readConfig returns the JSON in the meta.inf of a stream or consumer, and the key of the files in its folder.
func (s *Stream) readConfig(dir, keyContext, checksumOwner string) (config []byte, key *fileKey, err error) {
	path := filepath.Join(dir, configFile)
	file, found, err := readOptional(path, maxStateSize)
	if err != nil {
		return nil, nil, err
	}
	if !found {
		return nil, nil, errors.Join(damaged(path, 0, "the file is missing"), errNoConfig)
	}
	wrapped, encrypted, err := readOptional(filepath.Join(dir, configKeyFile), maxKeySize)
	if err != nil {
		return nil, nil, err
	}
	if encrypted && !json.Valid(file) { // a conversion writes the key first
		if key, err = unwrapKey(s.masters, s.Account, keyContext, wrapped); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", filepath.Join(dir, configKeyFile), err)
		}
	}
	config, ok := key.open(file)
	if !ok {
		return nil, nil, damaged(path, 0, "the file cannot be decrypted")
	}
	var syntax *json.SyntaxError
	if err := json.Unmarshal(config, new(any)); errors.As(err, &syntax) {
		return nil, nil, damaged(path, int(syntax.Offset), "%v", err)
	}
	sum, _, err := readOptional(filepath.Join(dir, configSumFile), maxKeySize)
	if key == nil && (err != nil || string(sum) != hex.EncodeToString(checksumOf(checksumOwner, file))) {
		s.Damage = append(s.Damage, damaged(path, 0, "the file does not match the checksum in %s", configSumFile))
	}
	return config, key, nil
}

// Messages yields the live messages with a sequence of at least from, in order. Each is valid until the next. The
// damaged parts that Read has listed are skipped. An error is the last item.
func (s *Stream) Messages(from uint64) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		reader := blockReader{stream: s}
		var live liveFilter
		for _, b := range s.blocks {
			block, err := reader.read(b)
			if err != nil && !errors.As(err, new(*Damage)) {
				yield(nil, err)
				return
			}
			live.begin(s, b)
			more := true
			walkBlock(block, s.blockChecksum(b), func(r *Record, _ int) bool {
				if live.accepts(r) && r.Seq >= from {
					more = yield(r, nil)
				}
				return more
			})
			if !more {
				return
			}
		}
	}
}

// liveFilter selects the live messages among the records of a stream, which it must see in order.
type liveFilter struct {
	deleted     seqSet
	first, last uint64 // the live messages of the current block lie within these
	seen        uint64 // highest sequence in the current block so far
	accepted    uint64 // highest sequence that was accepted, in any block
	// overlaps counts the messages that were rejected only because an earlier block has a higher sequence.
	overlaps int
}

func (f *liveFilter) begin(s *Stream, b blockFile) {
	f.deleted, f.first, f.last, f.seen = s.deleted, max(s.settings.FirstSeq, 1), ^uint64(0), 0
	if s.Indexed {
		listed := s.index.blocks[b.number]
		f.first, f.last = max(f.first, listed.first), listed.last
	}
}

func (f *liveFilter) accepts(r *Record) bool {
	if r.Kind == Tombstone || r.Seq <= f.seen {
		return false
	}
	if f.seen = r.Seq; r.Kind != Message || r.Seq < f.first || r.Seq > f.last || f.deleted.has(r.Seq) {
		return false
	}
	if r.Seq <= f.accepted {
		f.overlaps++
		return false
	}
	f.accepted = r.Seq
	return true
}
