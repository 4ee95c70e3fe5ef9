//go:build integration

package streams

import (
	"fmt"
	"testing"
)

func TestPromotedMirrorKnowsTheIDsThatItCopied(t *testing.T) {
	t.Parallel()
	for name, window := range map[string]string{
		"without a window": "", "with a short one": `,"duplicate_window":100000000`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s, c := startIn(t, dir)
			c.create("O", "")
			c.create("M", `"mirror":{"name":"O"}`+window)
			for i := range 3 {
				c.stored("O", "", fmt.Sprint("Nats-Msg-Id: id", i+1))
			}
			c.holds(t, "M", "3")
			c.done("STREAM.UPDATE.M", `{"name":"M","duplicate_window":3600000000000}`)
			c.publish("M", "", "Nats-Msg-Id: id1").has("duplicate", "true", "seq", "1")
			c.publish("M", "", "Nats-Msg-Id: new", "Nats-Expected-Last-Msg-Id: id3").has("duplicate", "", "seq", "4")
			s.Stop()
			_, c = startIn(t, dir)
			c.publish("M", "", "Nats-Msg-Id: id2").has("duplicate", "true", "seq", "2")
		})
	}
}

func TestAllowingTTLsExpiresTheCopiesThatHaveOne(t *testing.T) {
	t.Parallel()
	for name, origin := range map[string]string{
		"mirror": `"mirror":{"name":"O"}`, "source": `"sources":[{"name":"O"}]`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s, c := startIn(t, dir)
			c.create("O", `"allow_msg_ttl":true`)
			c.create("C", origin)
			c.stored("O", "kept")
			c.holds(t, "C", "1")
			for _, ttl := range []string{"2s", "1h", "never"} {
				c.stored("O", "", "Nats-TTL: "+ttl)
			}
			c.holds(t, "C", "4")
			c.done("STREAM.UPDATE.C", `{"name":"C","allow_msg_ttl":true,`+origin+`}`)
			if name == "source" { // the deadline is stored
				s.Stop()
				_, c = startIn(t, dir)
			}
			c.holds(t, "C", "3")
			c.refused("STREAM.MSG.GET.C", `{"seq":2}`, 10037, "no message found")
		})
	}
}
