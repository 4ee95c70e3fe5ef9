// Package catchup copies a stream from one replica to another while the stream keeps changing, and fetches single
// damaged records. A [Copier] sends requests, and a [Source] answers them without keeping any state.
//
// A committed message never changes, so messages need no frozen view. A copy has these steps:
//
//  1. Compare the newest message that both replicas should have. If it is equal they share a history, and the local
//     messages up to it stay. This is also how an interrupted copy resumes.
//  2. Fetch the newer messages, a page at a time, until the end is reached. Then copy the logs of consumers and
//     metadata in the same way.
//  3. Fetch the manifest between two write batches: the documents, and the ends of those two logs. The copy will follow
//     the stream from this point, the cut.
//  4. Fetch the remaining messages up to the cut.
//  5. List the source's index, a page at a time, and remove the messages that it no longer has.
//  6. Write the manifest. Once the stream is loaded, compare its index with the hashes from step 5.
//
// Steps 4 and 5 see a later state than the cut, so the copy may already lack messages that a batch after the cut
// removes. Following that batch makes it exact.
//
// Memory use is a few pages, plus the documents of the consumers.
package catchup
