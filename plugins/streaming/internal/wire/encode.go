package wire

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// AppendPubAck appends a PubAck without an error.
func AppendPubAck(dst, guid []byte) []byte { return appendBytes(dst, 1, guid) }

// AppendPubAckError adds an error to the PubAck at the end of dst.
func AppendPubAckError(dst []byte, text string) []byte { return appendBytes(dst, 2, text) }

// AppendMessage appends the MsgProto of a first delivery.
func AppendMessage(dst []byte, seq uint64, channel string, reply, data []byte, timestamp int64) []byte {
	dst = appendVarint(dst, 1, seq)
	dst = appendBytes(dst, 2, channel)
	dst = appendBytes(dst, 3, reply)
	dst = appendBytes(dst, 4, data)
	return appendVarint(dst, 5, uint64(timestamp))
}

// AppendRedelivery marks the MsgProto at the end of dst as redelivered for the count-th time.
func AppendRedelivery(dst []byte, count uint32) []byte {
	return appendVarint(appendVarint(dst, 6, 1), 7, uint64(count))
}

// RedeliverySize returns the number of bytes that AppendRedelivery adds.
func RedeliverySize(count uint32) int {
	var buffer [16]byte
	return len(AppendRedelivery(buffer[:0], count))
}

// appendBytes and appendVarint omit zero values, as proto3 does. number must be below 16.
func appendBytes[T string | []byte](dst []byte, number byte, value T) []byte {
	if len(value) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(append(dst, number<<3|byte(protowire.BytesType)), uint64(len(value)))
	return append(dst, value...)
}

func appendVarint(dst []byte, number byte, value uint64) []byte {
	if value == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, number<<3|byte(protowire.VarintType)), value)
}
