package engine

import "errors"

// ErrSealed reports an attempt to add a message to a sealed stream or to remove one from it.
var ErrSealed = errors.New("stream is sealed")

// Seal makes the stream behave as with Settings.Sealed until the engine closes, without writing to the store.
// A front calls it before Adopt if its configuration says sealed, because older stores lack that setting.
func (s *Stream) Seal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed = true
}

func (s *Stream) sealedLocked() bool { return s.settings.Sealed || s.sealed }

// mutableLocked returns an error if no message may be removed on request.
func (s *Stream) mutableLocked() error {
	if s.stopped == nil && s.sealedLocked() {
		return ErrSealed
	}
	return s.stopped
}
