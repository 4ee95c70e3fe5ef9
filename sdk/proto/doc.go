// Package proto is the protocol between the broker and a plugin process: the gRPC services of plugin.proto, and the
// conversions between their messages and the types of the contracts. Both the broker and sdk/plugin use it.
//
// The generated code is in sdk/proto/pluginpb. To regenerate it, run "make generate" at the top of the repository.
// High-volume data travels in binary frames inside these messages; see sdk/proto/frame.
package proto
