package api

// AccountInfo is an account's JetStream usage and limits.
type AccountInfo struct {
	Usage
	Domain string           `json:"domain,omitempty"`
	API    Calls            `json:"api"`
	Tiers  map[string]Usage `json:"tiers,omitempty"` // by "R" and the number of replicas
}

// Usage is the usage and limits of an account or tier. Sizes are in bytes.
type Usage struct {
	Memory          uint64 `json:"memory"`
	Storage         uint64 `json:"storage"`
	ReservedMemory  uint64 `json:"reserved_memory"`
	ReservedStorage uint64 `json:"reserved_storage"`
	Streams         int    `json:"streams"`
	Consumers       int    `json:"consumers"`
	Limits          Limits `json:"limits"`
}

// Limits are the limits of an account or tier. -1 is no limit.
type Limits struct {
	MaxMemory            int64 `json:"max_memory"`
	MaxStorage           int64 `json:"max_storage"`
	MaxStreams           int   `json:"max_streams"`
	MaxConsumers         int   `json:"max_consumers"` // per stream
	MaxAckPending        int   `json:"max_ack_pending"`
	MemoryMaxStreamBytes int64 `json:"memory_max_stream_bytes"`
	DiskMaxStreamBytes   int64 `json:"storage_max_stream_bytes"`
	MaxBytesRequired     bool  `json:"max_bytes_required"`
}

// Unlimited returns the limits of an account that has none configured.
func Unlimited() Limits {
	return Limits{
		MaxMemory: -1, MaxStorage: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1,
		MemoryMaxStreamBytes: -1, DiskMaxStreamBytes: -1,
	}
}

// Calls counts requests to the API.
type Calls struct {
	Level  int    `json:"level"`
	Total  uint64 `json:"total"`
	Errors uint64 `json:"errors"`
}
