package natsstore

import (
	"errors"
	"fmt"
)

// Damage is a part of a file that cannot be read.
type Damage struct {
	File string
	// Offset is in bytes. In a compressed block it counts the uncompressed bytes.
	Offset int64
	Reason string
	// Consumer names the consumer that the file belongs to. It is empty for the stream's own files.
	Consumer string
}

// Error implements error.
func (d *Damage) Error() string { return fmt.Sprintf("%s, offset %d: %s", d.File, d.Offset, d.Reason) }

func damaged(file string, offset int, format string, args ...any) *Damage {
	return &Damage{File: file, Offset: int64(offset), Reason: fmt.Sprintf(format, args...)}
}

// report records err if it is a Damage, and returns any other error.
func (s *Stream) report(err error) error {
	var d *Damage
	if !errors.As(err, &d) {
		return err
	}
	s.Damage = append(s.Damage, d)
	return nil
}

func (s *Stream) warn(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}
