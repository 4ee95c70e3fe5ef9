// Package roundtrip waits until other servers have processed what this one has sent.
//
// Interest, messages and requests to hold travel on different connections, and may overtake each other. A round trip on
// every connection of the server's [Set] puts them in order again.
package roundtrip
