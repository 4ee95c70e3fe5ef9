// Package importer copies one stream from the files of nats-server into the engine, while no frontend serves it.
//
// The stream is created without limits and without a configuration, which marks it as incomplete. It gets both in the
// last step, after its messages and consumers have been compared with the source. An incomplete stream is continued.
package importer
