package logging

import "io"

// stream writes lines to standard error.
type stream struct {
	out     io.Writer
	pending []byte
}

func (s *stream) add(e entry, f formatter) { s.pending = f.appendLine(s.pending, e) }

func (s *stream) flush() error {
	if len(s.pending) == 0 {
		return nil
	}
	n, err := s.out.Write(s.pending)
	s.pending = append(s.pending[:0], s.pending[n:]...)
	return err
}

func (s *stream) reopen() error { return errNoFile }

func (s *stream) close() error { return nil }
