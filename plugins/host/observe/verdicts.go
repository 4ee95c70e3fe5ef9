package observe

// Verdicts counts messages by a transform's verdict. Failed messages got none, whatever on_error then did with them.
type Verdicts struct {
	Unchanged uint64 `json:"unchanged"`
	Replaced  uint64 `json:"replaced"`
	Dropped   uint64 `json:"dropped"`
	Rejected  uint64 `json:"rejected"`
	Failed    uint64 `json:"failed"`
}

// Total returns the number of messages.
func (v Verdicts) Total() uint64 { return v.Unchanged + v.Replaced + v.Dropped + v.Rejected + v.Failed }

// Add adds the counts of another server.
func (v *Verdicts) Add(other Verdicts) {
	v.Unchanged += other.Unchanged
	v.Replaced += other.Replaced
	v.Dropped += other.Dropped
	v.Rejected += other.Rejected
	v.Failed += other.Failed
}

// Count adds a message with the named verdict, and returns the new count of that verdict.
func (v *Verdicts) Count(verdict string) uint64 {
	count := &v.Failed
	switch verdict {
	case "unchanged":
		count = &v.Unchanged
	case "replaced":
		count = &v.Replaced
	case "dropped":
		count = &v.Dropped
	case "rejected":
		count = &v.Rejected
	}
	*count++
	return *count
}

// Recent describes the latest messages of a transform's running version, of which there are at most 64.
type Recent struct {
	Messages uint64 `json:"messages"`
	Refused  uint64 `json:"refused"` // dropped or rejected
}

// Comparison is what the previous version of a transform makes of samples of a fresh version's messages.
type Comparison struct {
	// Replayed counts the fresh version's sampled failures, and Regressions those that the previous one transforms.
	Replayed, Regressions uint64
	// Broken is set if the fresh version fails in a way that no publisher has chosen since its deployment.
	Broken bool
	// Gap says in what the previous version covers less. It is empty if nothing shows that.
	Gap string
}
