// Package script is both sides of a conversation between a broker and a plugin: drivers of all contracts, and what a broker asks them, with every
// field set that the contracts have in version 1 of the protocol. The drivers answer only if they are asked exactly that. Conversations
// and a guest of the corpus were made of it, so it is never changed.
package script
