package buildinfo

// StreamingVersion is the version of nats-streaming-server whose behaviour Trellis has.
const StreamingVersion = "0.25.6"
