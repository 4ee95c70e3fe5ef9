// Package drops counts, by cause, the messages that a server has accepted and then lost, and warns of them.
//
// What the configuration or a client asks for is no such loss: permissions, a mapping's weights, a transform's verdict,
// an expiry, or a message without subscribers.
package drops
