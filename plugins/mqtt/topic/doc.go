// Package topic converts between MQTT topics and NATS subjects.
//
// A level becomes a token. An empty level becomes "/", a dot "//" and a space "/%20", so the conversion of a topic can
// be reversed. In a filter, "+" becomes "*" and "#" becomes ">". Other characters that would end a NATS protocol field
// are refused.
package topic
