// Package identity is the transform driver that writes the publisher's identity to a header.
//
// Subscribers trust that header, so the driver removes every line in which any client could find its name, also if it
// has nothing to write. That includes the encoded form in which MQTT user properties travel.
package identity
