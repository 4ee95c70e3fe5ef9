// Package withheld defines how a subscriber's server tells a consumer that transforms kept a delivery from its client.
//
// A report is an acknowledgement with some headers, so it takes the way of the client's own acknowledgements, and a
// server that ignores the headers still does nearly the right thing. A consumer without acknowledgements does not
// listen on its ack subjects, and gets the report on the ack subject plus [Suffix].
package withheld
