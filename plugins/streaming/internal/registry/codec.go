package registry

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// format is the number of the record format.
const format = 1

// maxPending bounds the sequences that one record expands to.
const maxPending = 1 << 26

var errMalformed = errors.New("malformed record")

// codec appends fields to data or, when decoding, takes them from it. After an error it decodes zeros.
type codec struct {
	data     []byte
	decoding bool
	room     uint64 // sequences that may still be decoded
	err      error
}

func encode(r Record) []byte {
	c := codec{data: append(make([]byte, 0, 256), format)}
	r.code(&c)
	return c.data
}

func decode(data []byte, r Record, room uint64) error {
	if len(data) == 0 {
		return errMalformed
	}
	if data[0] != format {
		return fmt.Errorf("record format %d is not supported by this version", data[0])
	}
	c := codec{data: data[1:], decoding: true, room: room}
	if r.code(&c); len(c.data) > 0 {
		return errMalformed
	}
	return c.err
}

func (c *codec) fail() { c.data, c.err = nil, errMalformed }

// number encodes value and returns it, or returns the decoded number.
func (c *codec) number(value uint64) uint64 {
	if !c.decoding {
		c.data = binary.AppendUvarint(c.data, value)
		return value
	}
	value, n := binary.Uvarint(c.data)
	if n <= 0 {
		c.fail()
		return 0
	}
	c.data = c.data[n:]
	return value
}

// length is number for a count of items that take at least a byte each.
func (c *codec) length(value int) int {
	n := c.number(uint64(value))
	if c.decoding && n > uint64(len(c.data)) {
		c.fail()
		return 0
	}
	return int(n)
}

func (c *codec) numbers(fields ...*uint64) {
	for _, field := range fields {
		if value := c.number(*field); c.decoding {
			*field = value
		}
	}
}

func (c *codec) flags(fields ...*bool) {
	for _, field := range fields {
		var value uint64
		if *field {
			value = 1
		}
		if value = c.number(value); c.decoding {
			*field = value != 0
		}
	}
}

func (c *codec) strings(fields ...*string) {
	for _, field := range fields {
		if n := c.length(len(*field)); c.decoding {
			*field, c.data = string(c.data[:n]), c.data[n:]
		} else {
			c.data = append(c.data, *field...)
		}
	}
}

func codeList[T any](c *codec, list *[]T, item func(*T)) {
	if n := c.length(len(*list)); c.decoding && n > 0 {
		*list = make([]T, n)
	}
	for i := range *list {
		item(&(*list)[i])
	}
}

// sequences codes ascending, positive numbers as runs. A gap of 0 ends the list.
func (c *codec) sequences(list *[]uint64) {
	if c.decoding {
		*list = c.decodeSequences()
		return
	}
	var previous uint64
	for rest := *list; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[n-1]+1 {
			n++
		}
		c.number(rest[0] - previous)
		c.number(uint64(n))
		previous, rest = rest[n-1], rest[n:]
	}
	c.number(0)
}

func (c *codec) decodeSequences() (list []uint64) {
	var previous uint64
	for gap := c.number(0); gap != 0; gap = c.number(0) {
		first, n := previous+gap, c.number(0)
		if n == 0 || n > c.room || first < previous || first+n < first {
			c.fail()
			return nil
		}
		for i := range n {
			list = append(list, first+i)
		}
		previous, c.room = first+n-1, c.room-n
	}
	return list
}
