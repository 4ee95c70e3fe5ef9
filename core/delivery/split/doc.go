// Package split defines how the parts that transforms make of one message stay together on their way to streams.
//
// Subscribers get the parts as ordinary messages. A stream gets all of its parts in one [Bundle], and stores all or
// none. Between servers each part has a [Mark] in its queue list, where no client can write, and one more frame ends
// the message. So every server knows which parts a stream gets, whatever mappings and imports do to their subjects.
//
// If the parts go different ways, a server asks each stream and each other server for its outcome, and gives the
// publisher one acknowledgement for all.
//
// # Design
//
//   - The mark is not a header, so no client can forge or see it.
//   - A leading zero in the ack subject marks a part that others follow. Clients count the tokens of that subject, and
//     the consumer's server may not know that another server has split its delivery.
package split
