package pipeline

// Renames describes what a publish transform may do to the subjects of messages from leaf node connections.
type Renames struct {
	// Sources are the patterns of the subjects that it may change.
	Sources []string
	// Random is set if it draws random numbers during a call, so that two servers may disagree about one message.
	Random bool
}

// renamer is a transformer that knows which subjects it may change.
type renamer interface {
	Renames(account string) Renames
}

// Renames returns what the stage may rename in an account. The caller must not change the result.
func (s *Stage) Renames(account string) Renames {
	if r, ok := s.Transformer.(renamer); ok {
		return r.Renames(account)
	}
	return Renames{}
}
