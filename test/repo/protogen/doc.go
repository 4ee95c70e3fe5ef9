// Command protogen writes the Go and gRPC code of one .proto file into a folder. "make generate" calls it:
//
//	protogen sdk/proto/plugin.proto sdk/proto/pluginpb
//
// It takes the place of protoc, so that Go is the only tool: protocompile reads the file, and "go run" starts the usual
// two generators.
package main
