// Package transfer describes the progress of everything that copies messages out of a stream: sources, mirrors,
// forwards, dead letters and webhooks. They report in one form, which doctor, the console and the metrics read.
package transfer
