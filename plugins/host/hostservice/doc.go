// Package hostservice implements the host services of transforms: key-value look-ups, counters and requests. It also
// connects the instances of a transform on the servers of a cluster.
//
// A [Manager] holds what outlives a generation of a transform: the copies of buckets, which transforms share, and the
// counters of each transform. [Services] checks one generation's calls against its grants. The account of a call comes
// from the context that [WithAccount] made for the batch, so a driver cannot choose it.
//
// A copy of a bucket is filled through the JetStream API, as a client's watcher is. It therefore works wherever the
// bucket is: on this server, in the cluster, or behind a leaf node connection.
//
// Authenticators have their own manager and [LoginServices]. For them a missing key is a verdict, so their copies fail
// unless they were recently confirmed to be current, and a bucket that does not exist is an error. A login records
// its [Reads], and the manager reports [Changes]. A copy that begins or ceases to fail reports all its keys. A
// refusal that rests on a missing key waits for one more confirmation, unless that is overdue.
//
// Lock order: Services.mu, Manager.mu, bucketSet.mu, bucketCopy.mu, changeLog.mu. None is held while the broker sends.
package hostservice
