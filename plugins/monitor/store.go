package monitor

import "time"

// Store is the status of a store.
type Store struct {
	Name   string `json:"name"`
	Driver string `json:"driver,omitempty"` // empty if it is not configured
	Class  string `json:"class,omitempty"`  // what durable batches survive: none, process or power
	Sealed bool   `json:"sealed"`
	State  string `json:"state"`            // online, stalled, recovering or offline
	Reason string `json:"reason,omitempty"` // why it is not online
	Logs   int    `json:"logs"`
	Move   string `json:"move,omitempty"` // the progress of move_from, in sentences

	Epoch   uint64 `json:"epoch"`
	Waiting int    `json:"waiting_bytes"` // bytes of batches in flight
	// CallTime is how long the driver has recently taken for a batch, on average.
	CallTime time.Duration `json:"call_time,omitempty"`
	// These count since the start.
	Batches  uint64 `json:"batches"`
	Records  uint64 `json:"records"`
	Bytes    uint64 `json:"bytes"`
	Refused  uint64 `json:"refused"`
	Reopened uint64 `json:"reopened"`       // reopenings after a failure
	Verified uint64 `json:"verified_bytes"` // bytes read again to look for damage
	Damaged  uint64 `json:"damaged"`        // findings of damage
	// RefusedMessages did not reach the store, because the server or their account was at a storage limit.
	RefusedMessages uint64 `json:"refused_messages,omitempty"`

	Objects *StoreObjects `json:"objects,omitempty"` // only of a tiered store
}

// storez lists the stores. nats-server has no such endpoint.
type storez struct {
	envelope
	Stores     []Store     `json:"stores"`
	IndexCache *IndexCache `json:"index_cache,omitempty"`
}

func answerStorez(m *Monitor, _ *query) (any, error) {
	return storez{m.envelope(), append([]Store{}, m.source.stores()...), m.source.indexCache()}, nil
}

// storeOnline is the state in which a store accepts batches.
const storeOnline = "online"

// stores returns the status of each store.
func (s *Source) stores() []Store {
	if s.Stores == nil {
		return nil
	}
	return s.Stores()
}

// storeMetrics are the metrics of a store.
var storeMetrics = []metric[*Store]{
	{"online", "1 if the store is writable, 0 otherwise.", gauge, func(s *Store) float64 {
		return boolValue(s.State == storeOnline)
	}},
	{"sealed", "1 if the store is encrypted.", gauge, func(s *Store) float64 { return boolValue(s.Sealed) }},
	{"logs", "Logs in the store.", gauge, func(s *Store) float64 { return float64(s.Logs) }},
	{"epoch", "Times the store has been opened since its creation.", counter, func(s *Store) float64 {
		return float64(s.Epoch)
	}},
	{"waiting_bytes", "Bytes queued for the store.", gauge, func(s *Store) float64 { return float64(s.Waiting) }},
	{"batches", "Batches committed.", counter, func(s *Store) float64 { return float64(s.Batches) }},
	{"records", "Records committed.", counter, func(s *Store) float64 { return float64(s.Records) }},
	{"bytes", "Bytes committed.", counter, func(s *Store) float64 { return float64(s.Bytes) }},
	{"refused", "Batches that were refused.", counter, func(s *Store) float64 { return float64(s.Refused) }},
	{"refused_messages", "Messages refused at a server or account storage limit.", counter, func(s *Store) float64 {
		return float64(s.RefusedMessages)
	}},
	{"reopened", "Reopens after a failure.", counter, func(s *Store) float64 { return float64(s.Reopened) }},
	{"verified_bytes", "Bytes verified by scrubbing.", counter, func(s *Store) float64 { return float64(s.Verified) }},
	{"damaged", "Damaged items found.", counter, func(s *Store) float64 { return float64(s.Damaged) }},
}

func boolValue(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
