//go:build integration && !race

package plugins

import "github.com/trellismq/trellis/test/kit/testsize"

// messages is how many the stream of scenario 24 begins with.
var messages = testsize.Pick[uint64](2000, 100_000)
