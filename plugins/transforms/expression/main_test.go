package expression_test

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/ballast"
)

func TestMain(m *testing.M) {
	ballast.Keep()
	m.Run()
}
