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
