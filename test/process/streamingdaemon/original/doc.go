// Package original pins the release of nats-streaming-server that the import tests and the benchmarks run.
package original
