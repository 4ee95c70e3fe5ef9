// Package mqtt is the module that serves clients of MQTT 3.1.1 and MQTT 5. It keeps their sessions in JetStream, as a
// client of its API, so that may run on another server of the cluster or behind a leaf node connection.
//
//	internal/packet, internal/property   the wire format, and the headers that carry properties
//	internal/server                      connections: logins, and the handling of each packet
//	internal/state                       sessions, the exchanges of QoS 1 and 2, retained messages and wills
//	topic, streamname                    the subjects of topics and the names of streams, which other modules use
package mqtt
