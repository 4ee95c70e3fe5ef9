// Package document checks and decodes the JSON documents in which the engine stores the configurations of streams and
// consumers. Its error texts reach clients as the reason why a stream or consumer is offline.
package document
