// Package unstored holds the plain publishes that had reached a stream when its store failed. Their publishers cannot
// send them again, so the stream does once the store works, on this server or on the store's next owner.
//
// A write that has failed may have been applied all the same. So a [Publish] remembers the sequence that it had been
// given, and is appended again only if the reloaded stream ends before that.
package unstored
