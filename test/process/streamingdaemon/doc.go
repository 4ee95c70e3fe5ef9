// Package streamingdaemon tests NATS Streaming as operators use it: flags, files, signals, monitoring, and the import
// of old stores.
//
// The import tests build nats-streaming-server 0.25.6 from the module in the folder original, and run only if
// TRELLIS_INTEROP is set.
package streamingdaemon
