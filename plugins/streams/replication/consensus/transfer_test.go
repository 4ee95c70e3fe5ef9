package consensus

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestLeaderGoesOnAfterAFailedTransfer(t *testing.T) {
	for want, spoil := range map[string]func(*testCluster){
		"waiting for b to have the whole log": func(c *testCluster) {
			c.server("b").syncLag.Store(int64(transferTimeout + time.Second))
			c.server("a").submit(0)
		},
		"b did not accept leadership": func(c *testCluster) { c.net.Cut("a", "b") },
	} {
		t.Run(want, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.start("abc")
				c.converge()
				spoil(c)
				a, failure := c.group("a"), make(chan error, 1)
				go func() { failure <- a.Transfer(context.Background(), "b") }()
				time.Sleep(100 * time.Millisecond)
				held := c.server("a").submit(0)
				if err := a.Transfer(t.Context(), "c"); err == nil || !strings.Contains(err.Error(), "in progress") {
					t.Errorf("a second transfer returned %v", err)
				}
				time.Sleep(100 * time.Millisecond)
				if len(held) > 0 {
					t.Error("a step was not held back")
				}
				if err := <-failure; err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("Transfer returned %v", err)
				}
				if err := errors.Join(<-held, a.Transfer(t.Context(), "a")); err != nil || c.leader().name != "a" {
					t.Errorf("%s leads: %v", c.leader().name, err)
				}
			})
		})
	}
}
