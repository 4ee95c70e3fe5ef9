package jetstream

import "testing"

// A request with min_pending is served as soon as the backlog reaches it, without any other request.
func TestRequestWaitsForBacklog(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit","priority_policy":"overflow","priority_groups":["A"]`)
	c.store(subjects(2)...)
	in := c.listen("inbox")
	if err := c.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", "inbox",
		[]byte(`{"batch":10,"group":"A","min_pending":4}`)); err != nil {
		t.Fatal(err)
	}
	c.Flush()
	c.wantState(0, 0, 0, 0)
	c.store("s.3", "s.4", "s.5")
	in.expect("s.1", "s.2")
	in.nothing()
}
