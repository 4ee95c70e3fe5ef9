// Package protovalidator validates payloads in Protobuf's binary encoding against a message type.
//
// bufbuild/protocompile compiles the schema. A payload is checked in one pass without being decoded, so the cost is
// linear in its size, and a violation names its field. The check is stricter than Protobuf's parsers, which keep a
// declared field of the wrong wire type as an unknown one and so accept most messages of other types.
package protovalidator
