// Package rejection writes and reads the rejection of a message by a transform.
//
// Its text, "rejected by NAME: REASON", is for people, and the transform chooses the reason. Programs decide by the
// [Kind], which is set where the failure happens. A publish ack carries that beside its error, because some clients
// refuse an unknown member within the error:
//
//	{"error":{"code":503,"err_code":10077,"description":"rejected by check: timeout"},"rejection":"unavailable"}
package rejection
