package terminal

import "fmt"

// Counted formats a count with its noun: "1 message", "2 messages".
func Counted[N int | uint64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
