// Package drops counts, by cause, the messages that a server has accepted and then lost, and warns of them.
//
// What the configuration or a client asks for is no such loss: permissions, a mapping's weights, a transform's verdict,
// an expiry, or a message that has no subscriber and belongs to no stream. Nor is internal traffic that its sender
// repeats. But a refusal counts if MQTT has to acknowledge it like a success.
package drops
