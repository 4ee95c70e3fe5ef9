package wiring

// The functions in this file return doctor's warnings. Each also records the counters and levels that it reads, so it
// has to be called regularly to know their trends. Calls must not overlap.

// ServerWarnings returns those about connections, links, stores and plugins. The core provides it.
type ServerWarnings func() []PluginCondition

// DeploymentWarnings returns the part of those that is about failing versions which are not rolled back. The module
// deployments provides it.
type DeploymentWarnings func() []PluginCondition

// StreamWarnings returns those about storage limits and consumers. It may wait for a store. It is provided while
// JetStream runs.
type StreamWarnings func() []PluginCondition

// RefusedMessages returns how many messages for a store were refused since the start, because the server was at a
// storage limit. It is provided while JetStream runs, and is safe for concurrent use.
type RefusedMessages func(store string) uint64
