// Package mqttcopy recognizes the copies that MQTT makes of a message, so that the core can apply its rules to them.
//
// A message with QoS above 0 is published twice: live on its subject, and as a stored copy below [Messages]. Retained
// messages, QoS 2 exchanges and Sparkplug certificates are further copies. Permissions and transforms name the
// original subject. The subjects and headers are those of nats-server.
package mqttcopy
