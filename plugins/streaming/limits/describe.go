package limits

import "fmt"

// Describe returns the limits for the log: a line for the server, and one for each pattern with what it inherits.
func (s Store) Describe() []string {
	lines := []string{fmt.Sprintf("Store limits: channels %s; for each: %s", limitText(s.MaxChannels), s.Channel.text())}
	resolved := s.Resolved()
	for _, pattern := range s.Patterns() {
		lines = append(lines, fmt.Sprintf("Limits of %q: %s", pattern, resolved.PerChannel[pattern].text()))
	}
	return lines
}

func (c Channel) text() string {
	return fmt.Sprintf("subscriptions %s, messages %s, bytes %s, age %s, inactivity %s", limitText(c.MaxSubscriptions),
		limitText(c.MaxMessages), limitText(c.MaxBytes), limitText(c.MaxAge), limitText(c.MaxInactivity))
}

func limitText[T ~int | ~int64](limit T) string {
	if limit == 0 {
		return "unlimited"
	}
	return fmt.Sprint(limit)
}
