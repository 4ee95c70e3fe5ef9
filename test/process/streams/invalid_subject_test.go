//go:build integration

package streams

import "testing"

func TestSubjectsWithWhiteSpaceAreRefused(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", `"subjects":["in.>"],"allow_msg_schedules":true`)
	c.refused("STREAM.SNAPSHOT.S", `{"deliver_subject":"a 1 0\r\n\r\nPING\r\nb"}`, 10015, "deliver subject not valid")
	c.publish("in.a", "", "Nats-Schedule: @at 2999-01-01T00:00:00Z", "Nats-Schedule-Target: in.New Zealand").
		isError(10190, "")
}

func TestMappingToAnInvalidSubjectIsLogged(t *testing.T) {
	t.Parallel()
	s, c := start(t, `mappings { "a.*": "b.{{split(1,-)}}" }`)
	if err := c.Publish("a.--x", nil); err != nil {
		t.Fatal(err)
	}
	s.WaitForAt("WRN", `turns "a.--x" into the invalid subject "b..x"`)
}
