// Package packet decodes the packets that MQTT 3.1.1 and MQTT 5 clients send, and encodes those of a server.
//
// [ReadHeader] gives the size of a packet before anything is allocated for it. Control packets go through the Eclipse
// Paho libraries, and are then checked for what those tolerate. PUBLISH and its acknowledgements are read in place and
// appended to the caller's buffer. Every decoding error is an [*Error].
package packet
