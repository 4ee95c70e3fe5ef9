// Package mqtt tests the MQTT protocols against a server, and has the packet-level [Client] that those tests use.
//
// All but the tests of kills and of S3 run on virtual time.
//
// The client decodes with the Eclipse Paho libraries, sends only what a test tells it to, and acknowledges
// nothing by itself.
package mqtt
