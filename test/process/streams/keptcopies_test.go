//go:build integration

package streams

import (
	"fmt"
	"testing"
)

// Copies of a stream that gives its messages away are whole: none goes before it is copied, whoever restarts.
func TestCopiesOfWorkQueues(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	for _, retention := range []string{"interest", "workqueue"} {
		c.create(retention, `"subjects":["`+retention+`"],"retention":"`+retention+`"`)
		c.create("OF_"+retention, `"subjects":["of.`+retention+`"],"sources":[{"name":"`+retention+`"}]`)
		until(t, "the stream is copied", func() bool { return c.done("STREAM.INFO."+retention, "").get("state/consumer_count") == "1" })
	}
	send := func(from, to int) {
		t.Helper()
		for i := from; i <= to; i++ {
			c.stored("interest", fmt.Sprint(i))
			c.stored("workqueue", fmt.Sprint(i))
		}
	}
	whole := func(messages string) {
		t.Helper()
		for _, retention := range []string{"interest", "workqueue"} {
			c.holds(t, "OF_"+retention, messages)
			c.holds(t, retention, "0")
		}
	}
	send(1, 30)
	whole("30")
	s.Kill()
	_, c = startIn(t, dir)
	send(31, 40)
	whole("40")
	names := c.done("CONSUMER.NAMES.interest", "").get("consumers")
	if !contains(names, "JS_SRC_") {
		t.Errorf("the consumer of the copy is not among %s", names)
	}
	c.done("STREAM.DELETE.OF_interest", "")
	until(t, "the consumer went with the copy", func() bool { return c.done("CONSUMER.NAMES.interest", "").get("total") == "0" })
}
