// Package browse reads pages of a stream with get requests, as any client could.
//
// It creates no consumer. That would remove messages from a work queue or keep them in an interest stream, count
// towards limits, and need the permission to write.
//
// A get can only find the next message at or after a sequence. To read backwards, [Scan] doubles a range until it holds
// a message, and halves it to find the last one. So a page costs its messages plus the logarithm of the gaps.
//
// A message that a deliver transform withholds looks like no message at all, and the response does not say which
// sequence it had. Below the last match, "not found" therefore advances by one sequence. A page has a budget of
// requests, bytes and time, and says where to continue when that runs out.
package browse
