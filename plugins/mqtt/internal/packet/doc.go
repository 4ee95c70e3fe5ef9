// Package packet decodes the packets that MQTT 3.1.1 and MQTT 5 clients send, and encodes those of a server.
//
// [ReadHeader] gives the size of a packet before anything is allocated for it. Control packets go through the Eclipse
// Paho libraries, and are then checked for what those tolerate. PUBLISH and its acknowledgements are read in place and
// appended to the caller's buffer. Every decoding error is an [*Error].
//
// The Paho libraries are maintained, and together cover both versions. But they allocate what a length field claims,
// and accept repeated properties and trailing bytes. They also allocate several times per packet, which is why PUBLISH
// has its own code; a property test compares the two.
package packet
