// Package dropack words the answer to a stream's publisher whose message a transform with on_drop: ack has dropped.
//
// The answer is a publish ack without a sequence:
//
//	{"stream":"ORDERS","seq":0,"dropped_by":"filter"}
//
// Clients take that for success. So a publisher that would conclude more from it than that it need not retry, such as
// that a key has its new value, gets a rejection instead. The hooks publish and ingest share these rules.
package dropack
