package meta

// Capturing returns the name of the account's stream that captures a subject, or "".
func (c *Cluster) Capturing(account string, subject []byte) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if subjects := c.state.subjects[account]; subjects != nil {
		for id := range subjects.Overlapping(string(subject)) {
			return c.state.streams[id].Name
		}
	}
	return ""
}
