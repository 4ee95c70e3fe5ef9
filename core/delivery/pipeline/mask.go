package pipeline

// masker is a transformer that knows whether it may remove data from a message.
type masker interface{ MayMask() bool }

// MayMask reports whether the stage may remove data from headers or payloads.
func (s *Stage) MayMask() bool {
	m, ok := s.Transformer.(masker)
	return ok && m.MayMask()
}
