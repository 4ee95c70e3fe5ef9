package proto

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// sharedPool serves all connections of the process.
var sharedPool = new(bufferPool)

// DialOptions returns the gRPC codec and buffer pool options for the broker.
func DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec{})), experimental.WithBufferPool(sharedPool),
	}
}

// ServerOptions returns the gRPC codec and buffer pool options for a plugin.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ForceServerCodecV2(codec{}), experimental.BufferPool(sharedPool)}
}

// codec is gRPC's standard protobuf codec, with buffers from a [bufferPool].
type codec struct{}

var _ encoding.CodecV2 = codec{}

// Name implements encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	m, ok := v.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", v)
	}
	buffer := sharedPool.Get(proto.Size(m))
	text, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend((*buffer)[:0], m)
	if err != nil {
		sharedPool.Put(buffer)
		return nil, err
	}
	*buffer = text
	return mem.BufferSlice{mem.NewBuffer(buffer, sharedPool)}, nil
}

// Unmarshal implements encoding.CodecV2. The message does not point into data.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if frame, ok := v.(*pluginpb.Frame); ok {
		return unmarshalFrame(data, frame)
	}
	m, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", v)
	}
	buffer := data.MaterializeToBuffer(sharedPool)
	defer buffer.Free()
	return proto.Unmarshal(buffer.ReadOnlyData(), m)
}

// frameField is the number of the field Frame.frame.
const frameField = 2

// unmarshalFrame decodes a Frame with one copy instead of two. It reuses the memory of m.Frame.
func unmarshalFrame(data mem.BufferSlice, m *pluginpb.Frame) error {
	wire := slices.Grow(m.Frame[:0], data.Len())[:data.Len()]
	data.CopyTo(wire)
	m.Reset()
	for len(wire) > 0 {
		number, kind, size := protowire.ConsumeField(wire)
		if size < 0 {
			return fmt.Errorf("decoding a Frame: %w", protowire.ParseError(size))
		}
		field := wire[:size]
		wire = wire[size:]
		if number == frameField && kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(field)
			m.Frame, _ = protowire.ConsumeBytes(field[tagSize:])
			continue
		}
		err := proto.UnmarshalOptions{Merge: true}.Unmarshal(field, m)
		if err != nil {
			return err
		}
	}
	return nil
}
