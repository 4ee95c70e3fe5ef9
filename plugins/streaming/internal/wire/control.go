package wire

import (
	"encoding/binary"
)

// The types of control messages.
const (
	FTHeartbeat  = 3
	Partitioning = 4
)

// Control is a CtrlMsg, which the servers of a fault-tolerant group or of a partitioned cluster ID exchange.
type Control struct {
	Type     uint64
	ServerID string
	Data     []byte
	RefID    string // NATS Streaming no longer reads it
}

// Encode returns the message's bytes.
func (c Control) Encode() []byte {
	b := appendBytes(appendVarint(nil, 1, c.Type), 2, c.ServerID)
	return appendBytes(appendBytes(b, 3, c.Data), 4, c.RefID)
}

// DecodeControl decodes a CtrlMsg. Its Data points into data.
func DecodeControl(data []byte) (Control, error) {
	var c Control
	d := decoder{rest: data}
	for d.next() {
		switch d.number {
		case 1:
			c.Type = d.varint()
		case 2:
			c.ServerID = string(d.bytes())
		case 3:
			c.Data = d.bytes()
		case 4:
			c.RefID = string(d.bytes())
		default:
			d.skip()
		}
	}
	return c, d.err
}

// AppendChannel adds a name of less than 64 KiB to the Data of a Partitioning message.
func AppendChannel(dst []byte, name string) []byte {
	return append(binary.LittleEndian.AppendUint16(dst, uint16(len(name))), name...)
}

// DecodeChannels returns the names in the Data of a Partitioning message.
func DecodeChannels(data []byte) ([]string, error) {
	var names []string
	for len(data) > 0 {
		if len(data) < 2 {
			return nil, ErrMalformed
		}
		end := 2 + int(binary.LittleEndian.Uint16(data))
		if end > len(data) {
			return nil, ErrMalformed
		}
		names, data = append(names, string(data[2:end])), data[end:]
	}
	return names, nil
}
