// Package sublist is the subscription index of one account.
//
// A [List] inserts and removes entries, matches a subject to its receivers ([List.Match], with the members of each
// queue group merged), and notifies observers of every change in order. It does not deliver: the caller defines the
// entries, and a result may contain one that was removed concurrently.
//
// Publishers cache the results of Match. A [Stamp], taken before matching, validates a cached result with two atomic
// loads. All lists of a broker share the [Generations] behind it. After a change of a wildcard, such as the inbox of a
// new requester, [Stamp.Renew] keeps the results for the subjects that the wildcard does not match.
//
// core/broker owns one List per account. Routing and services observe it.
package sublist
