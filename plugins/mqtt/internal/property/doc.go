// Package property converts between the properties of an MQTT 5 message and the fields of a NATS header block.
//
// The header block is the only form in which a message carries its properties through the server and its streams.
// A user property becomes a field of the same name only if that cannot be mistaken for a field that the server
// interprets; any other is encoded.
package property
