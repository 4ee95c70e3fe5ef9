//go:build integration

package streams

import (
	"fmt"
	"testing"
)

func TestOriginAtItsConsumerLimitIsCopied(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("A", `"retention":"interest","max_consumers":1`)
	c.consumer("A", "FIRST", "")
	c.stored("A", "")
	for name, copies := range copyKinds {
		c.create(name, copies)
		c.holds(t, name, "1")
	}
	c.done("CONSUMER.DELETE.A.FIRST", "")
	c.consumer("A", "SECOND", "") // the copies have not taken the place
	c.refused("CONSUMER.CREATE.A.THIRD", `{"stream_name":"A","config":{"durable_name":"THIRD"}}`, 10026, "")
}

func TestOriginWithShortInactivityLimitIsCopied(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("A", `"consumer_limits":{"inactive_threshold":5000000000}`)
	c.stored("A", "")
	c.create("D", copyKinds["sources"])
	c.holds(t, "D", "1")
}

func TestCopyEndedRightAfterARestartLeavesNoConsumer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("A", `"retention":"interest"`)
	c.create("DELETED", copyKinds["mirror"])
	c.create("UPDATED", copyKinds["sources"])
	until(t, "both copy", func() bool { return c.state("A", "consumer_count") == "2" })
	s.Stop()
	_, c = startIn(t, dir)
	c.done("STREAM.DELETE.DELETED", "")
	c.done("STREAM.UPDATE.UPDATED", `{"name":"UPDATED"}`)
	until(t, "the origin has no consumers", func() bool { return c.state("A", "consumer_count") == "0" })
}

func TestChangedSourceKeepsItsInterest(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("A", `"retention":"interest"`)
	c.create("D", copyKinds["sources"]+`,"max_msgs":1,"discard":"new"`)
	until(t, "it copies", func() bool { return c.state("A", "consumer_count") == "1" })
	c.stored("A", "")
	c.stored("A", "")
	c.holds(t, "D", "1")
	c.done("STREAM.UPDATE.D", `{"name":"D","sources":[{"name":"A","opt_start_seq":1}]}`)
	c.holds(t, "D", "2")
}

func TestCopyNeedsAConsumerThatIsAcknowledgedByFlowControl(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("A", "")
	c.stored("A", "")
	for _, policy := range []string{"explicit", "all", "none"} {
		for kind, code := range map[string]string{"mirror": "10214", "sources": "10217"} {
			name := kind + "_" + policy
			createConsumer := func(policy string) {
				c.done("CONSUMER.CREATE.A."+name, fmt.Sprintf(
					`{"stream_name":"A","config":{"durable_name":%q,"deliver_subject":"to.%[1]s","ack_policy":%q}}`,
					name, policy))
			}
			createConsumer(policy)
			upstream := fmt.Sprintf(`{"name":"A","consumer":{"name":%q,"deliver_subject":"to.%[1]s"}}`, name)
			if kind == "sources" {
				upstream = "[" + upstream + "]"
			}
			c.create(name, fmt.Sprintf("%q:%s", kind, upstream))
			if policy == "none" { // it waits for no acknowledgement
				c.holds(t, name, "1")
				continue
			}
			until(t, name+" has the error "+code, func() bool { return c.copying(name).get("error/err_code") == code })
			c.holds(t, name, "0")
			if policy == "explicit" {
				c.done("CONSUMER.DELETE.A."+name, "")
				createConsumer("flow_control")
				c.holds(t, name, "1")
				c.copying(name).has("error", "")
			}
		}
	}
}
