// Package pluginpb is the code that protoc generates from sdk/proto/plugin.proto: messages, clients and servers.
// Package sdk/proto says how to regenerate it.
package pluginpb
