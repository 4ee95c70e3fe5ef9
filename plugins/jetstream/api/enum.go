package api

import "fmt"

// Retention defines when a message is removed from a stream.
type Retention uint8

// The retention policies.
const (
	LimitsRetention    Retention = iota // limits only
	InterestRetention                   // also when all interested consumers have acknowledged it
	WorkQueueRetention                  // also when a consumer has acknowledged it
)

// Discard defines what happens to a new message when the stream is full.
type Discard uint8

// The discard policies.
const (
	DiscardOld Discard = iota // older ones make room
	DiscardNew                // it is refused
)

// Storage is a stream's kind of store.
type Storage uint8

// The kinds of stores.
const (
	FileStorage Storage = iota
	MemoryStorage
)

// Compression is the compression of stored messages.
type Compression uint8

// The compressions.
const (
	NoCompression Compression = iota
	S2Compression
)

// PersistMode defines what a publish acknowledgement waits for.
type PersistMode uint8

// The persist modes.
const (
	DefaultPersistMode PersistMode = iota
	AsyncPersistMode               // nothing
)

var (
	retentions   = words{"limits", "interest", "workqueue"}
	discards     = words{"old", "new"}
	storages     = words{"file", "memory"}
	compressions = words{"none", "s2"}
	persistModes = words{"default", "async"}
)

// words are the names of an enumeration's values.
type words []string

// find returns the value of a name. what names the enumeration in the error.
func (w words) find(what string, name []byte) (uint8, error) {
	for i, word := range w {
		if word == string(name) {
			return uint8(i), nil
		}
	}
	return 0, fmt.Errorf("unknown %s %q", what, name)
}

// String returns the name in the API.
func (r Retention) String() string   { return retentions[r] }
func (d Discard) String() string     { return discards[d] }
func (s Storage) String() string     { return storages[s] }
func (c Compression) String() string { return compressions[c] }
func (p PersistMode) String() string { return persistModes[p] }

// MarshalText implements encoding.TextMarshaler.
func (r Retention) MarshalText() ([]byte, error)   { return []byte(r.String()), nil }
func (d Discard) MarshalText() ([]byte, error)     { return []byte(d.String()), nil }
func (s Storage) MarshalText() ([]byte, error)     { return []byte(s.String()), nil }
func (c Compression) MarshalText() ([]byte, error) { return []byte(c.String()), nil }
func (p PersistMode) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Retention) UnmarshalText(text []byte) error {
	v, err := retentions.find("retention policy", text)
	*r = Retention(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Discard) UnmarshalText(text []byte) error {
	v, err := discards.find("discard policy", text)
	*d = Discard(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Storage) UnmarshalText(text []byte) error {
	v, err := storages.find("storage type", text)
	*s = Storage(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Compression) UnmarshalText(text []byte) error {
	v, err := compressions.find("compression", text)
	*c = Compression(v)
	return err
}

// UnmarshalText implements encoding.TextUnmarshaler. An empty name is the default.
func (p *PersistMode) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		*p = DefaultPersistMode
		return nil
	}
	v, err := persistModes.find("persist mode", text)
	*p = PersistMode(v)
	return err
}
