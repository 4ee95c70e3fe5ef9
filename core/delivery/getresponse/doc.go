// Package getresponse lets deliver transforms see the stored message inside the response to a direct get or to
// STREAM.MSG.GET.
//
// Deliver transforms run on the requester's server, which alone knows the requester. So the stream's server marks the
// response with a reply subject that no client may use, and the last server that understands the mark removes it.
// The stored headers are sent even if the request declines them, because a transform may decide by them.
package getresponse
