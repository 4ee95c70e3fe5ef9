// Package rejection writes and reads the rejection of a message by a transform.
//
// Its text, "rejected by NAME: REASON", is for people, and the transform chooses the reason. Programs decide by the
// [Kind], which is set where the failure happens. If the text suggests another kind, as when a script says "timeout",
// a publish ack carries the real one. That is beside its error, because some clients refuse an unknown member within:
//
//	{"error":{"code":503,"err_code":10077,"description":"rejected by check: timeout"},"rejection":"refused"}
package rejection
