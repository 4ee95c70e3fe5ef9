package jetstream

import "testing"

func TestDistantTimesDoNotOverflow(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	c.consumer("C", `"inactive_threshold":9223372036854775807,"pause_until":"9999-01-01T00:00:00Z"`)
	c.pull("C", `{"expires":9223372036854775807}`)
	c.pull("C", `{"no_wait":true}`).expect("404 No Messages")
	if i := c.info("C"); !i.Paused || i.NumWaiting != 1 {
		t.Errorf("%+v", i)
	}
}
