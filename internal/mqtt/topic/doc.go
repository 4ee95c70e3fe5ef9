// Package topic converts between MQTT topics and NATS subjects.
//
// A level becomes a token. An empty level becomes "/", and a dot becomes "//", so the conversion of a topic can be
// reversed. In a filter, "+" becomes "*" and "#" becomes ">". Characters that would end a NATS protocol field are
// refused.
package topic
