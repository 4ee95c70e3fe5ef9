// Package proto is the protocol between the broker and a plugin process: the gRPC services of plugin.proto, and the
// conversions between their messages and the types of the contracts. Both the broker and sdk/plugin use it.
//
// The generated code is in sdk/proto/pluginpb. To regenerate it, run go generate, which needs protoc and its Go and
// gRPC plugins (docs/plugins/processes.md). High-volume data travels in binary frames inside these messages; see
// sdk/proto/frame.
package proto

//go:generate -command protoc-go protoc --go_out=pluginpb --go_opt=paths=source_relative
//go:generate protoc-go --go-grpc_out=pluginpb --go-grpc_opt=paths=source_relative plugin.proto
