package monitor

import "fmt"

// StoreObjects describes the objects of a tiered store.
type StoreObjects struct {
	Prefix  string `json:"prefix,omitempty"`
	Online  bool   `json:"online"`
	Reason  string `json:"reason,omitempty"`  // why the object store is not online
	Blocked string `json:"blocked,omitempty"` // why some messages cannot be uploaded or rewritten

	Objects     uint64 `json:"count"`
	StoredBytes uint64 `json:"stored_bytes"`
	Records     uint64 `json:"records"`
	RecordBytes uint64 `json:"record_bytes"`
	Backlog     uint64 `json:"backlog_bytes"`
	Erasing     uint64 `json:"erasing"`
	Borrowed    uint64 `json:"borrowed"`
	Retained    uint64 `json:"retained"`
	CacheBytes  uint64 `json:"cache_bytes"`
	// These count since the start.
	Puts       uint64 `json:"puts"`
	Gets       uint64 `json:"gets"`
	Deletes    uint64 `json:"deletes"`
	Errors     uint64 `json:"errors"`
	Uploaded   uint64 `json:"uploaded_bytes"`
	Downloaded uint64 `json:"downloaded_bytes"`
}

// objectWarnings returns the problems of a store's objects. Recent messages are served despite them.
func (s *Store) objectWarnings() (warnings []HealthError) {
	if s.Objects == nil {
		return nil
	}
	for _, problem := range []string{s.Objects.Reason, s.Objects.Blocked} {
		if problem != "" {
			text := fmt.Sprintf("store %q: %s", s.Name, problem)
			warnings = append(warnings, HealthError{Type: HealthStore, Error: text, Warning: true})
		}
	}
	return warnings
}

// objectMetrics are the metrics of a tiered store.
var objectMetrics = []metric[*StoreObjects]{
	{"online", "1 if the object store works, 0 if it fails or is slow.", gauge,
		func(o *StoreObjects) float64 { return boolValue(o.Online) }},
	{"stored", "Objects of the store.", gauge, func(o *StoreObjects) float64 { return float64(o.Objects) }},
	{"stored_bytes", "Size of the objects.", gauge, func(o *StoreObjects) float64 { return float64(o.StoredBytes) }},
	{"records", "Messages in objects.", gauge, func(o *StoreObjects) float64 { return float64(o.Records) }},
	{"record_bytes", "Bytes of the messages in objects, before compression.", gauge,
		func(o *StoreObjects) float64 { return float64(o.RecordBytes) }},
	{"backlog_bytes", "Local bytes that are due for upload.", gauge,
		func(o *StoreObjects) float64 { return float64(o.Backlog) }},
	{"erasing", "Objects that still hold securely deleted messages.", gauge,
		func(o *StoreObjects) float64 { return float64(o.Erasing) }},
	{"borrowed", "Objects under another store's prefix that are yet to be copied.", gauge,
		func(o *StoreObjects) float64 { return float64(o.Borrowed) }},
	{"retained", "Unused objects that are not deleted yet, because a copy of the store may need them.", gauge,
		func(o *StoreObjects) float64 { return float64(o.Retained) }},
	{"cache_bytes", "Size of the read cache.", gauge, func(o *StoreObjects) float64 { return float64(o.CacheBytes) }},
	{"puts", "Uploads begun.", counter, func(o *StoreObjects) float64 { return float64(o.Puts) }},
	{"gets", "Downloads begun.", counter, func(o *StoreObjects) float64 { return float64(o.Gets) }},
	{"deletes", "Deletions begun.", counter, func(o *StoreObjects) float64 { return float64(o.Deletes) }},
	{"errors", "Requests that failed.", counter, func(o *StoreObjects) float64 { return float64(o.Errors) }},
	{"uploaded_bytes", "Bytes uploaded.", counter, func(o *StoreObjects) float64 { return float64(o.Uploaded) }},
	{"downloaded_bytes", "Bytes downloaded.", counter, func(o *StoreObjects) float64 { return float64(o.Downloaded) }},
}
