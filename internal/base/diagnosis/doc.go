// Package diagnosis describes why a copy of a stream, a store or a server does not serve, and what helps.
//
// The code that finds a fault returns a [Condition] as its error, or wraps one. The log, /healthz, the console and
// `trellis doctor` all print that, so they give the same advice.
package diagnosis
