package monitor

// Store is a store of messages as monitoring shows it.
type Store struct {
	Name   string
	Driver string // empty if it is not configured
	Class  string // what durable batches survive: none, process or power
	Sealed bool
	State  string // online, stalled, recovering or offline
	Reason string // why it is not online
	Logs   int

	Epoch                            uint64
	Waiting                          int    // bytes of batches on their way
	Batches, Records, Bytes, Refused uint64 // since the start
	Reopened                         uint64 // times it was taken up again after a failure
	Verified                         uint64 // bytes read again to look for damage
	Damaged                          uint64 // findings of damage
}

// storeOnline is the state in which a store takes batches.
const storeOnline = "online"

// stores are those of the source.
func (s *Source) stores() []Store {
	if s.Stores == nil {
		return nil
	}
	return s.Stores()
}

// storeMetrics are the figures of a store.
var storeMetrics = []metric[*Store]{
	{"online", "1 while the store takes batches, 0 otherwise.", gauge, func(s *Store) float64 { return truth(s.State == storeOnline) }},
	{"sealed", "1 if what is stored is encrypted.", gauge, func(s *Store) float64 { return truth(s.Sealed) }},
	{"logs", "Logs in the store.", gauge, func(s *Store) float64 { return float64(s.Logs) }},
	{"epoch", "Times that the store was opened, ever.", counter, func(s *Store) float64 { return float64(s.Epoch) }},
	{"waiting_bytes", "Bytes on their way to the store.", gauge, func(s *Store) float64 { return float64(s.Waiting) }},
	{"batches", "Batches that were done.", counter, func(s *Store) float64 { return float64(s.Batches) }},
	{"records", "Records that were done.", counter, func(s *Store) float64 { return float64(s.Records) }},
	{"bytes", "Bytes of these batches.", counter, func(s *Store) float64 { return float64(s.Bytes) }},
	{"refused", "Batches that were refused.", counter, func(s *Store) float64 { return float64(s.Refused) }},
	{"reopened", "Times that the store was taken up again after a failure.", counter, func(s *Store) float64 { return float64(s.Reopened) }},
	{"verified_bytes", "Bytes read again to look for damage.", counter, func(s *Store) float64 { return float64(s.Verified) }},
	{"damaged", "Findings of damage.", counter, func(s *Store) float64 { return float64(s.Damaged) }},
}

func truth(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
