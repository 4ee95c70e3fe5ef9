package backend

import (
	"strings"
	"sync"
)

// list is one page of a list whose length is known.
type list[R any] struct {
	Total int `json:"total"`
	Rows  []R `json:"rows"`
	// Warnings name the servers that are missing from it.
	Warnings []string `json:"warnings,omitempty"`
}

// cut returns the part of all that starts at an offset. It is never nil.
func cut[R any](all []R, offset, limit int) []R {
	from := min(offset, len(all))
	return append([]R{}, all[from:min(from+limit, len(all))]...)
}

func containsFold(text, part string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(part))
}

// inParallel calls do for 0 to n-1 at once, and returns the results in that order.
func inParallel[R any](n int, do func(i int) R) []R {
	results := make([]R, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { results[i] = do(i) })
	}
	calls.Wait()
	return results
}
