package main

import (
	"strings"
	"testing"
)

func TestRequestCrossesRoute(t *testing.T) {
	t.Parallel()
	stop := make(chan struct{})
	close(stop)
	var out strings.Builder
	if err := run(&out, true, stop); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "a client of b received: hello from c\n") {
		t.Errorf("printed\n%s", &out)
	}
}
