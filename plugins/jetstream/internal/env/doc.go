// Package env bundles what every part of JetStream needs from its surroundings: the broker, the clock, the log and a
// way to publish advisories. Its values do not change after construction and are safe for concurrent use.
package env
