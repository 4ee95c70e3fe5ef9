// Package declare is the module that creates and updates the streams, consumers, buckets and object stores which the
// configuration declares. It uses only the public contract of modules and the JetStream API, and never deletes or
// purges. See docs/guides/storage/declare.md.
//
// No server's file is authoritative. Any server creates what is missing, but an existing object changes only when all
// servers declare the same. Of those that have the account loaded, the first by name then sends the update, so that
// there is only one. The others' questions wake it. Each object's metadata has the digest of the declaration that was
// applied last, which tells a changed file from a change by hand. It also has the name of each field of that
// declaration with a digest of its value, so that an edit changes only what it edits, and removing a field resets it.
// And it names the cluster that has applied it, to which other clusters leave the updates. JetStream keeps these
// entries, and the declared ones, when a client omits them.
//
// A missing stream waits while a server may still bring it, as one does that has run alone until it joins the cluster.
//
// Requests go through a service of the broker, because a connection would count against the account's limit.
//
// An idle tenant costs nothing once its objects are settled. While the servers disagree, a round examines only the
// first tenants: the answer for a declaration holds for all of them.
//
// Locks: an account's turn is taken before service.mu, which is never held during a request.
package declare
