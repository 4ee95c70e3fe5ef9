package ratelimit

import (
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// The choices of the options per, unit and action.
const (
	perUser       = "user"
	perAccount    = "account"
	perConnection = "connection"
	perSubject    = "subject"

	unitMessages = "messages"
	unitBytes    = "bytes"

	actionReject = "reject"
	actionDrop   = "drop"
)

var (
	perOption = choice("per", perUser, perAccount, perConnection, perSubject).
			Doc("What has a limit of its own: user, account, connection or subject.")
	rateOption = option.Size("rate").Required().Check(positive).
			Doc("Messages or bytes per interval.")
	intervalOption = option.Duration("interval").Default(time.Second).Check(positiveDuration).
			Doc("Time to which the rate refers.")
	burstOption = option.Size("burst").Check(positive).
			Doc("Messages or bytes that may pass at once; default: the rate.")
	unitOption = choice("unit", unitMessages, unitBytes).
			Doc("What is counted: messages, or bytes of header and payload.")
	actionOption = choice("action", actionReject, actionDrop).
			Doc("What happens to a message above the limit: reject or drop.")
	maxKeysOption = option.Number("max_keys").Default(100_000).Check(checkMaxKeys).
			Doc("Maximum number of users, accounts, connections or subjects that are tracked.")
	table = option.NewTable(
		perOption, rateOption, intervalOption, burstOption, unitOption, actionOption, maxKeysOption)
)

// choice returns an option that takes one of some words. The first is the default.
func choice(name string, words ...string) *option.Of[string] {
	return option.Text(name).Default(words[0]).Check(func(n *option.Node, word string) {
		if !slices.Contains(words, word) {
			n.Errorf("%s: unknown choice %q, want one of: %s", name, word, strings.Join(words, ", "))
		}
	})
}

func positive(n *option.Node, value int64) {
	if value <= 0 {
		n.Errorf("%s must be positive", n.Key)
	}
}

// mostKeys is the largest max_keys. It also bounds the memory of a limit that a tenant deploys.
const mostKeys = 1_000_000

func checkMaxKeys(n *option.Node, keys int64) {
	if keys < 1 || keys > mostKeys {
		n.Errorf("max_keys: %d, want 1 to %d", keys, mostKeys)
	}
}

func positiveDuration(n *option.Node, d time.Duration) { positive(n, int64(d)) }

// config is the validated settings.
type config struct {
	per, unit, action string
	rate, burst       int64
	interval          time.Duration
	maxKeys           int64
}

func readConfig(s *option.Settings) config {
	c := config{
		per: perOption.Get(s), unit: unitOption.Get(s), action: actionOption.Get(s),
		rate: rateOption.Get(s), burst: burstOption.Get(s), interval: intervalOption.Get(s),
		maxKeys: maxKeysOption.Get(s),
	}
	if c.burst == 0 {
		c.burst = c.rate
	}
	return c
}

// earned returns the tokens that a bucket gains in some time.
func (c *config) earned(elapsed time.Duration) float64 {
	return float64(c.rate) * float64(elapsed) / float64(c.interval)
}
