// Package mqtt is the module that serves clients of MQTT 3.1.1 and MQTT 5. It keeps their sessions in JetStream, as a
// client of its API, so that may run on another server of the cluster or behind a leaf node connection.
package mqtt
