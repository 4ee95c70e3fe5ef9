// Package replypath leads a response back to a requester in another cluster.
//
// Interest and messages cross a gateway on different connections, so a request can overtake the interest in its reply
// subject. While that interest is new, the reply therefore gets a prefix that names the requester's cluster and
// server. The responder's server hides the prefix, and sends the response only to the requester's server, with the
// prefix. That server publishes it as if it had entered there.
//
// On the requester's server, [Recent] says which replies need a prefix. On the responder's server, a [Table] remembers
// the prefixes.
package replypath
